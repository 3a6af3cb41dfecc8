"""Tests that a script gets an error for a wrong argument at the call, also outside a job."""

import os
import runpy
import subprocess
import sys
import unittest
import unittest.mock

import torch

import grapevine
from grapevine._checks import as_result
from grapevine._job.worker import Worker
from grapevine._types import Options
from runs import QUICK, SCRIPTS, RunTest


class ArgumentsTest(RunTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(2, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters(), lr=0.1)

    def refuses(self, words, call, *arguments, **options):
        with self.assertRaisesRegex((TypeError, ValueError), words):
            call(*arguments, **options)

    def test_join(self):
        self.refuses("model must be a torch.nn.Module or a list of them, got SGD", grapevine.join, self.optimizer,
                     self.model)
        self.refuses("optimizer must be a torch.optim.Optimizer or a list of them, got Linear", grapevine.join,
                     self.model, self.model)
        self.refuses("must have state_dict.*, got list", grapevine.join, self.model, self.optimizer, [])
        self.refuses("every must be at least 1, got 0", grapevine.join, self.model, self.optimizer, every=0)
        self.refuses("lr_scale must be .*, got 'cubic'", grapevine.join, self.model, self.optimizer, lr_scale="cubic")
        grapevine.join([self.model], [self.optimizer], torch.optim.lr_scheduler.StepLR(self.optimizer, 1))

    def test_invalid_calls(self):
        with unittest.mock.patch("grapevine._job._current", None):
            runpy.run_path(str(SCRIPTS / "calls.py"))  # alone
        metrics = self.run_script("calls.py", "--workers", "1")["metrics"]
        self.assertAlmostEqual(metrics["mean"], 5 * 128e-4, delta=0.002)  # as the script's BatchNorm has it alone

    def test_a_worker_on_several_nodes_is_refused(self):
        for variables in ({"RANK": "1", "LOCAL_RANK": "1", "LOCAL_WORLD_SIZE": "2"}, {"RANK": "2", "LOCAL_RANK": "0"}):
            with unittest.mock.patch.dict(os.environ, variables, WORLD_SIZE="4"), \
                    self.assertRaisesRegex(grapevine.Unsupported, "4 processes are on several nodes.*--standalone"):
                Worker()

    def test_other_ways_to_shard_are_refused(self):
        with unittest.mock.patch("grapevine._sidecar.group.Sidecar"), unittest.mock.patch("signal.signal"):
            worker = Worker()
        with self.assertRaisesRegex(grapevine.Unsupported, "ZeroRedundancyOptimizer shards.*use FSDP2"):
            worker.join([self.model], [type("ZeroRedundancyOptimizer", (), {"param_groups": []})()], [], Options())
        self.model.weight._fsdp_flattened = True  # FSDP1 itself needs a GPU
        with self.assertRaisesRegex(grapevine.Unsupported, r"\(FSDP1\) flattens.*fully_shard"):
            worker.join([self.model], [self.optimizer], [], Options())
        with unittest.mock.patch("grapevine._job._current", None), self.assertWarnsRegex(UserWarning, "would refuse"):
            grapevine.join(self.model, self.optimizer)

    def test_a_standalone_script_is_warned_if_it_never_finishes(self):
        script = ("import grapevine, torch; model = torch.nn.Linear(1, 1)\n"
                  "grapevine.join(model, torch.optim.SGD(model.parameters(), lr=1)); grapevine.loader([1])\n"
                  "for _ in grapevine.epochs(1): {}")
        for end, said in {"pass": "never called", "grapevine.finish()": "", "1 / 0": "ZeroDivisionError"}.items():
            with self.subTest(end):
                command = [sys.executable, "-c", script.format(end)]
                packages = {**os.environ, "PYTHONPATH": f"{QUICK}:{os.environ['PYTHONPATH']}"}
                errors = subprocess.run(command, capture_output=True, text=True, env=packages).stderr
                self.assertIn(said, errors)
                self.assertEqual("never called" in errors, end == "pass")

    def test_an_accuracy_above_1_and_up_to_100_is_a_percentage(self):
        self.assertEqual([as_result(each)["accuracy"] for each in (0.9, 1, 50, 100, 101)], [0.9, 1, 0.5, 1, 101])

    def test_a_final_loss_that_is_not_finite_causes_a_warning(self):
        report = self.run_script("nan_loss.py", "--workers", "1")
        self.assertEqual([each["reason"] for each in report["warnings"]], ["FinalLossNotFinite"])
        self.assertEqual((report["diverged"], report["loss"], report["accuracy"]), ("", None, 0.5))
        output = (self.folder / "output").read_text()
        self.assertIn("\nwarning: the final loss is not finite, although the final weights are", output)
        self.assertEqual(report["summary"], [
            "steps: 4, divided among all workers (script.worldSize=1)", "averaged: 3 weights",
            "not averaged: the optimizer's state",
            "data: in each epoch, each of the loader's batches goes to one worker",
            "learning rate: 0.1, times a factor for DDP's rate (1 with 1 worker)"])
        logs = "".join(each.read_text() for each in self.folder.glob("checkpoints/*/logs/*"))
        for line in report["summary"]:
            self.assertIn(line, output)
            self.assertIn(f" info  script: {line} job=", logs)

    def test_it_fails_the_job_if_an_update_was_not_finite_too(self):
        report = self.run_script("nan_loss.py", "--workers", "1", arguments=["update"], status=1)
        self.assertEqual(report["state"], "Failed")
        self.assertEqual(report["diverged"], "training has diverged: the final loss is not a finite number")
        self.assertIn(report["diverged"], report["message"])
        self.assertEqual((report["loss"], report["accuracy"]), (None, 0.5))

    def test_finish(self):
        self.refuses("evaluate must be a function, got 0.98", grapevine.finish, 0.98)


if __name__ == "__main__":
    unittest.main()
