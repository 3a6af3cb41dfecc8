# labels: slow each_change two_cores also_oldest
"""Tests that an edit which every worker makes once ends as under DDP."""

import unittest

from runs import RunTest


class Test(RunTest):
    def test_half_of_the_weights_stay_pruned(self):
        for arguments in (["100", "1"], ["100", "5"], ["300000", "1"]):  # the last is handed over in 16 bits
            with self.subTest(arguments=arguments):
                report = self.run_script("prunes_once.py", "--workers", "2", arguments=arguments)
                self.assertAlmostEqual(report["metrics"]["near_zero"], 0.5, delta=0.005)


if __name__ == "__main__":
    unittest.main()
