# labels: slow each_change two_cores
"""Tests that an edit which every worker makes once ends as under DDP."""

import unittest

from runs import RunTest


class Test(RunTest):
    def test_half_of_the_weights_stay_pruned(self):
        for rows in (100, 300_000):  # the second is handed over in 16 bits
            with self.subTest(rows=rows):
                report = self.run_script("prunes_once.py", "--workers", "2", arguments=[str(rows)])
                self.assertAlmostEqual(report["metrics"]["near_zero"], 0.5, delta=0.005)


if __name__ == "__main__":
    unittest.main()
