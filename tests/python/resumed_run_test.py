# labels: slow each_change
"""Tests what the top of a script has after `grapevine resume`."""

import json
import sys
import unittest

from runs import SCRIPTS, RunTest


class Test(RunTest):
    def test_it_has_the_checkpoints_weights_and_keeps_its_rate_without_a_new_command(self):
        self.assertEqual(self.run_script("copies.py", "--workers", "1", STEPS="3", RATE="1")["warnings"], [])
        self.call("resume", STEPS="5")
        warnings = json.loads((self.folder / "report.json").read_text())["warnings"]
        self.assertEqual(sorted(each["reason"] for each in warnings), ["ModelCopied", "SettingsKept"])
        self.call("resume", "--", sys.executable, SCRIPTS / "copies.py", STEPS="6")
        self.assertEqual(self.saved(), ["0 0 3", "0 3 5", "0 5 105"])


if __name__ == "__main__":
    unittest.main()
