# labels: slow two_cores
"""Tests that members learn together what one learns alone."""

import unittest

from runs import RunTest


class Test(RunTest):
    def test_four_members_know_as_much_as_one(self):
        known = self.run_script("kinds.py", "--workers", "4")["metrics"]
        self.assertGreater(known["alone"], 0.9)
        # They differ by 0.003. Without the others' changes to its weights, a member misses 0.025.
        self.assertGreater(known["together"], known["alone"] - 0.02, known)
        self.assertGreater(known["16 bits"], known["alone"] - 0.03, known)


if __name__ == "__main__":
    unittest.main()
