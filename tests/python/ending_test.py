# labels: slow two_cores
"""Tests how the members of a script's job meet at its end."""

import os
import unittest

import torch

import grapevine
import runs


class Test(runs.RunTest):
    def run_three(self, how, *options, **others):
        return self.run_script("meeting.py", "--workers", "3", *options, HOW=how, **others)

    def run_on_own_network(self, how):
        """With a model of 8 MB. The script changes that network when training has ended."""
        with self.own_network():
            return self.run_three(how, "--set", "exchange.transport=GRPC", BALLAST="2000000")

    def expect_mean_of_all_steps(self, report):
        steps = sum(file.stat().st_size for file in (self.folder / "trained").iterdir())
        self.assertAlmostEqual(3 * report["metrics"]["mean"], steps, delta=0.01)
        self.assertEqual((report["settled"], report["settled_by"], report["warning"]), (True, "tree", ""))
        self.assertNotIn("left during the final average", (self.folder / "output").read_text())
        self.assertIsInstance(report["settling_seconds"], float)
        self.assertIn("the members have met after", (self.folder / "output").read_text())

    def test_the_tree_waits_for_a_step_after_the_loop(self):
        self.expect_mean_of_all_steps(self.run_three("late"))

    def test_the_steps_of_a_script_that_stops_early_count(self):
        self.expect_mean_of_all_steps(self.run_three("early"))

    def test_after_ctrl_c_the_steps_of_a_script_that_never_finishes_count(self):
        self.expect_mean_of_all_steps(self.run_three("never", status=130))

    def test_the_others_meet_if_a_member_is_killed_during_the_average(self):
        report = self.run_on_own_network("killed")
        self.assertEqual((report["settled"], report["members"]["lost"], report["warning"]), (True, 1, ""))
        self.assertEqual((self.folder / "output").read_text().count("left during the final average"), 1)

    def test_members_that_cannot_meet_are_told(self):
        report = self.run_on_own_network("apart")
        self.assertEqual((report["state"], report["settled"], report["settled_by"]), ("Succeeded", False, None))
        self.assertIn("had not completed the final average", report["warning"])
        self.assertRegex((self.folder / "output").read_text(), "warning: .* had not completed the final average")

    def run_with_full_disk(self, whose, status):
        """Returns the report and the weights that the script has saved."""
        worker = self.folder / "worker"
        worker.write_text(f"#!/bin/sh\ntrap '' XFSZ\nexec '{os.environ['GRAPEVINE_WORKER']}' \"$@\"\n")
        worker.chmod(0o755)
        report = self.run_script("full_disk.py", "--workers", "3", "--set", "checkpoint.path=checkpoints", "--set",
                                 "exchange.transport=GRPC", status=status, FULL=whose, GRAPEVINE_WORKER=str(worker))
        saved = torch.load(self.folder / "model.pt")
        self.assertEqual(saved["weight"].unique().tolist(), [7])
        return report, saved

    def test_another_worker_writes_the_chiefs_model_if_its_disk_is_full(self):
        report, saved = self.run_with_full_disk("chief", status=0)
        self.assertIn("File too large", "".join(log.read_text() for log in self.folder.glob("checkpoints/*/logs/*")))
        model = torch.nn.Linear(1000, 700)
        grapevine.load_checkpoint(model, self.folder / report["final_checkpoint"])
        torch.testing.assert_close(model.state_dict(), saved, rtol=0, atol=0)

    def test_the_script_goes_on_if_all_disks_are_full(self):
        self.run_with_full_disk("all", status=1)
        self.assertEqual(list(self.folder.glob("checkpoints/*/*.safetensors")), [])
        self.assertIn("the final model is not saved", (self.folder / "output").read_text())


if __name__ == "__main__":
    unittest.main()
