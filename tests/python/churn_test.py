# labels: slow each_change two_cores
"""Tests that each sample counts once an epoch, whoever joins, leaves or dies."""

import sys
import unittest

from runs import SAMPLES, RunTest


class Test(RunTest):
    def test_each_sample_counts_once_while_members_come_and_go(self):
        events = "10%:scale=8,50%:scale=3,70%:scale=6"
        report = self.run_script("indices.py", "--workers", "4", "--events", events, EVENTS=events, EPOCHS="10",
                                 LOADERS="1")
        self.assertEqual(report["members"]["joined"], 4 + 4 + 3)
        self.assertEqual(report["samples"], 10 * SAMPLES)
        self.assertEqual(self.trained(10), 10 * SAMPLES * [1])
        began = self.began()
        self.assertEqual([scheduled for _, scheduled, *_ in began], [epoch for epoch, *_ in began])
        self.assertGreater(max(began)[0], 0)
        self.assertEqual(len({own for *_, own in began}), 1)

    def began(self):
        """What each member has written down as it began: see indices.py."""
        return [tuple(map(int, line.split())) for line in self.saved()]

    def test_a_script_leaves_in_order_although_its_launcher_does_not_handle_sigterm(self):
        events, shell = "20%:scale=1", ["sh", "-c", '"$@"; exit $?', "sh"]
        report = self.run_script("indices.py", "--workers", "2", "--events", events, EVENTS=f"0%:scale=2,{events}",
                                 EPOCHS="4", through=["-m", "grapevine", *shell, sys.executable])
        self.assertEqual((report["members"]["joined"], report["members"]["lost"]), (2, 0))
        self.assertEqual(self.trained(4), 4 * SAMPLES * [1])

    def test_no_sample_is_lost_with_a_member(self):
        events = "30%:kill=1,50%:kill=1"
        self.run_script("indices.py", "--workers", "3", "--events", events, EVENTS=events, EPOCHS="30")
        self.trained(30)

    def test_a_member_that_is_told_to_end_shares_its_last_steps(self):
        report = self.run_script("notice.py", "--workers", "2")
        self.assertEqual(report["metrics"]["learned"], 25)  # half of them, as after any exchange of two

    def test_a_member_that_is_told_to_end_within_a_report_loses_no_batch(self):
        self.run_script("late_loss.py", "--workers", "2")
        self.assertTrue((self.folder / "notice").exists())
        self.assertEqual(len(self.saved()), 1000)

    def test_a_job_goes_on_from_its_checkpoint_with_other_members(self):
        first = self.run_script("indices.py", "--workers", "1", "--set", "checkpoint.everySeconds=1", "--events",
                                "50%:kill=1", "--set", "failurePolicy.maxRestarts=0", status=1, EPOCHS="30",
                                EVENTS="50%:kill=1", CHECKPOINT="5")
        self.run_script("indices.py", "--workers", "2", "--resume", first["uid"], EPOCHS="30")
        self.trained(30)

    def test_a_job_that_was_stopped_goes_on(self):
        first = self.run_script("indices.py", "--workers", "1", status=130, EPOCHS="10", INTERRUPT="4")
        self.run_script("indices.py", "--workers", "2", "--resume", first["uid"], EPOCHS="10", BEGUN="3")
        self.assertEqual(self.trained(10), 10 * SAMPLES * [1])
        (_, _, _, first_own), *others = self.began()  # one has the checkpoint, the other one copies from it
        for epoch, scheduled, steps, own in others:
            self.assertGreaterEqual(epoch, 4)
            self.assertEqual((scheduled, own), (epoch, first_own))
            self.assertGreater(steps, 4 * 100)


if __name__ == "__main__":
    unittest.main()
