# labels: slow
"""Tests that two members get along whatever their scripts do."""

import unittest

from runs import RunTest


class Test(RunTest):
    def succeeds(self, faults, members=2, **environment):
        report = self.run_script("faulty.py", "--workers", "2", "--set", f"script.worldSize={members}",
                                 FAULTS=faults, MEMBERS=str(members), **environment)
        self.assertEqual(report["state"], "Succeeded")

    def test_habits_of_scripts_hinder_nobody(self):
        self.succeeds("accumulate, no number, fork, print, debugger")

    def test_a_script_may_stop_early(self):
        self.succeeds("stop early")

    def test_another_member_finishes_when_the_first_dies_before_it_has_saved(self):
        self.succeeds("die before saving", LOADERS="2")  # processes, which must not outlive it
        self.assertEqual(self.saved(), ["saved"])

    def test_a_job_whose_workers_have_different_data_fails(self):
        report = self.run_script("faulty.py", "--workers", "2", "--set", "script.worldSize=1", status=1,
                                 FAULTS="other data", MEMBERS="1")
        self.assertEqual(report["state"], "Failed")
        self.assertIn("All workers need the same data", (self.folder / "output").read_text())
        logs = "".join(log.read_text() for log in self.folder.glob("checkpoints/*/logs/*"))
        self.assertRegex(logs, r"Refused: the training set has \d+ samples, the job's has \d+")


if __name__ == "__main__":
    unittest.main()
