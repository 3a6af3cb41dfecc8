# labels: slow each_change also_oldest
"""Tests scripts behind a shell that hides their exit status."""

import sys
import unittest
from unittest import mock

import runs


class Test(runs.RunTest):
    def run_behind(self, rest, how):
        """`rest` follows Python's command line in a shell script."""
        wrapper = self.folder / "wrapper"
        wrapper.write_text(f"#!/bin/sh\n'{sys.executable}' \"$@\" {rest}\n")
        wrapper.chmod(0o755)
        with mock.patch.object(sys, "executable", str(wrapper)):
            return self.run_script("wrapped.py", "--workers", "1", HOW=how)

    def test_a_killed_script_is_lost_and_replaced(self):
        for rest in ("2>&1 | cat", "; true"):
            with self.subTest(rest):
                (self.folder / "saved").unlink(missing_ok=True)
                self.assertEqual(self.run_behind(rest, "killed")["members"]["lost"], 1)
                self.assertEqual(self.saved(), ["0-1"])

    def test_another_script_finishes_if_one_raises_after_finish(self):
        self.assertIn("OSError: cannot save", self.run_behind("2>&1 | cat", "raises")["warning"])
        self.assertEqual(self.saved(), ["0-1"])

    def test_a_script_that_skips_its_exit_handlers_has_not_failed(self):
        self.assertEqual(self.run_behind("; true", "os._exit")["members"]["lost"], 0)
        self.assertEqual(self.saved(), ["0-0"])


if __name__ == "__main__":
    unittest.main()
