"""Tests that a script hears of a wrong argument at the call, also when it runs alone."""

import os
import runpy
import subprocess
import sys
import unittest
import unittest.mock
import warnings

import torch

import grapevine
from grapevine._job.calls import Gossip
from grapevine._job.member import Member
from grapevine._options import Options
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
        self.refuses("found a SGD in place of the model", grapevine.join, self.optimizer, self.model)
        self.refuses("found a Linear in place of the optimizer", grapevine.join, self.model, self.model)
        self.refuses("found a list in place of an object", grapevine.join, self.model, self.optimizer, [])
        self.refuses("every is 0", grapevine.join, self.model, self.optimizer, every=0)
        self.refuses("lr_scale is 'cubic'", grapevine.join, self.model, self.optimizer, lr_scale="cubic")
        self.refuses("outer is <class 'grapevine._nesterov.Nesterov'>, and must be made by", grapevine.join, self.model,
                     self.optimizer, outer=grapevine.Nesterov)
        grapevine.join([self.model], [self.optimizer], torch.optim.lr_scheduler.StepLR(self.optimizer, 1))

    def test_calls_that_nobody_can_serve(self):
        with unittest.mock.patch.object(grapevine, "_job", None):
            runpy.run_path(str(SCRIPTS / "calls.py"))  # alone
        metrics = self.run_script("calls.py", "--workers", "1")["metrics"]
        self.assertAlmostEqual(metrics["mean"], 5, delta=0.5)  # which the script's BatchNorm is too slow to learn

    def test_a_member_on_several_hosts_is_refused(self):
        for variables in ({"RANK": "1", "LOCAL_RANK": "1", "LOCAL_WORLD_SIZE": "2"}, {"RANK": "2", "LOCAL_RANK": "0"}):
            with unittest.mock.patch.dict(os.environ, variables, WORLD_SIZE="4"), \
                    self.assertRaisesRegex(grapevine.Unsupported, "4 processes are on several hosts.*--standalone"):
                Gossip()

    def test_other_ways_to_shard_are_refused(self):
        with unittest.mock.patch("grapevine._job.member.open_group"):
            member = Member(print, print)
        with self.assertRaisesRegex(grapevine.Unsupported, "ZeroRedundancyOptimizer shards.*use FSDP2"):
            member.join([self.model], [type("ZeroRedundancyOptimizer", (), {})()], Options())
        self.model.weight._fsdp_flattened = True  # FSDP1 itself needs a GPU
        with self.assertRaisesRegex(grapevine.Unsupported, r"\(FSDP1\) flattens.*fully_shard"):
            member.join([self.model], [self.optimizer], Options())
        with unittest.mock.patch.object(grapevine, "_job", None), self.assertWarnsRegex(UserWarning, "would refuse"):
            grapevine.join(self.model, self.optimizer)

    def test_numbers_that_are_not_shown_are_named_once(self):
        with unittest.mock.patch.object(grapevine, "_job", None):
            with self.assertWarnsRegex(UserWarning, "shows only the loss, not recall"):
                grapevine.log(loss=1, recall=0.5)
            with warnings.catch_warnings():
                warnings.simplefilter("error")
                grapevine.log(loss=1, recall=0.6)

    def test_nesterov(self):
        for lr in (0, -1, float("nan"), float("inf"), "0.7", None):
            self.refuses("lr is .*, and must be a number above 0", grapevine.Nesterov, lr=lr)
        for momentum in (1, -0.1, float("nan"), "0.9"):
            self.refuses("momentum is .*, and must be a number from 0", grapevine.Nesterov, momentum=momentum)

    def test_a_script_alone_hears_that_it_never_finished(self):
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

    def test_finish(self):
        self.refuses("pass the function", grapevine.finish, 0.98)


if __name__ == "__main__":
    unittest.main()
