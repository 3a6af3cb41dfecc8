# labels: slow
"""Tests outer steps in a whole job."""

import unittest

from runs import RunTest


class JobTest(RunTest):
    def test_workers_that_come_later_take_outer_steps_too(self):
        report = self.run_script("outer.py", "--workers", "3", "--events", "50%:scale=4")
        self.assertEqual(report["state"], "Succeeded")
        # With this momentum each step counts twice in the end.
        self.assertAlmostEqual(report["metrics"]["weight"] / report["metrics"]["steps"], 2, delta=0.3)


if __name__ == "__main__":
    unittest.main()
