# labels: slow frameworks two_cores
"""Tests streams in workers with several ranks."""

import unittest

from runs import RunTest


class Test(RunTest):
    def check_each_sample_once(self, kind):
        report = self.run_sizes(2 * ["ddp:2:4"], script="stream_ranks.py", arguments=[kind])
        self.assertEqual(report["warnings"], [])
        self.assertEqual([member["samples"] > 0 for member in report["per_member"]], [True, True])
        self.assertEqual((len(self.saved()), len(set(self.saved()))), (1200, 1200))

    def test_ranks_may_have_different_numbers_of_shards(self):
        self.check_each_sample_once("shards")

    def test_accelerate_deals_out_the_batches(self):
        self.check_each_sample_once("dispatched")


if __name__ == "__main__":
    unittest.main()
