# labels: slow each_change
"""Tests a whole job whose chief hangs. activity_test.py has the exact cases."""

import unittest

from runs import RunTest


class Test(RunTest):
    def test_another_worker_ends_the_job_and_the_log_shows_where_the_chief_hangs(self):
        report = self.run_script("hangs.py", "--workers", "2")
        self.assertEqual((report["samples"], report["metrics"]), (2 * 2000, {"member": 2}))
        self.assertTrue((self.folder / report["final_checkpoint"]).exists())
        logs = [log.read_text() for log in self.folder.glob("checkpoints/*/logs/*")]
        self.assertEqual(sum("in read_from_a_dead_mount" in log for log in logs), 1)


if __name__ == "__main__":
    unittest.main()
