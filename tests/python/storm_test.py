# labels: slow
"""Tests that `./dev bench storm` causes the faults that it describes, judges the results correctly, and runs."""

import math
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import torch

BENCH = pathlib.Path(__file__).parents[1] / "bench"
sys.path.insert(0, str(BENCH))

import storm  # noqa: E402
import storm_gpt  # noqa: E402
from storm_gpt import Fault, Plan  # noqa: E402


class Test(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(folder.name)

    def step_lengths(self, *faults):
        """Of three steps of a new worker in slot 0, which are a job of their own."""
        worker = storm_gpt.Worker(Plan("grapevine", 1, 3, seed=1, sleep=0, faults=faults), 0, "first")
        lengths = []
        for step in range(3):
            before = torch.nn.utils.parameters_to_vector(worker.model.parameters()).detach()
            worker.optimizer.zero_grad()
            worker.backward(worker.model(worker.batch(step)))
            worker.update()
            lengths.append(float(torch.nn.utils.parameters_to_vector(worker.model.parameters()).detach().dist(before)))
        return lengths

    def test_a_large_step_happens_once_and_only_in_its_slot(self):
        healthy = self.step_lengths()
        self.assertEqual(self.step_lengths(Fault("large-step", 0.3, 1)), healthy)
        first, second, third = self.step_lengths(Fault("large-step", 0.3, 0))
        self.assertEqual(first, healthy[0])
        self.assertAlmostEqual(second / healthy[1], 1000, delta=1)
        self.assertLess(third, 10 * healthy[2])
        self.assertEqual(storm_gpt.victims(pathlib.Path()), ["first"])
        self.assertEqual(self.step_lengths(Fault("large-step", 0.3, 0)), healthy)  # as in the worker's replacement

    def test_noise_is_in_every_step_from_its_start(self):
        healthy, noisy = self.step_lengths(), self.step_lengths(Fault("noise", 0.3, 0))
        self.assertEqual(noisy[0], healthy[0])
        self.assertAlmostEqual(noisy[1] / healthy[1], 1000, delta=20)
        self.assertGreater(noisy[2], 100 * healthy[2])

    def test_a_nan_reaches_the_weights(self):
        self.assertEqual([math.isnan(each) for each in self.step_lengths(Fault("nan", 0.3, 0))], [False, True, True])

    def test_a_worker_hangs_only_in_the_place_of_its_fault(self):
        places = {"loader": lambda worker: next(worker.load([None])), "step": storm_gpt.Worker.compute,
                  "evaluation": storm_gpt.Worker.evaluate}
        for place in places:
            worker = storm_gpt.Worker(Plan("grapevine", 1, 3, 1, 0, faults=(Fault(f"hang-{place}", 0, None),)), 0, "a")
            for name, call in places.items():
                with mock.patch("time.sleep") as sleep, mock.patch("storm_gpt.held_out_loss"):
                    call(worker)
                self.assertEqual(mock.call(1e6) in sleep.call_args_list, name == place, (place, name))
            os.remove("fault-0")

    def test_each_interval_has_one_fault(self):
        faults = storm.schedule(["kill", "nan"], seconds=60, interval=15, workers=3)
        self.assertEqual([(fault.kind, round(60 * fault.at), fault.slot) for fault in faults],
                         [("kill", 3, 2), ("nan", 18, 1), ("kill", 33, 0), ("nan", 48, 2)])

    def test_a_model_that_is_not_finite_has_no_goodput(self):
        self.assertEqual(storm.goodput(storm.Result(90, 2.0), storm.Result(100, 2.0)), 0.9)
        self.assertEqual(storm.goodput(storm.Result(90, math.nan), storm.Result(100, 2.0)), 0)

    def test_only_the_right_worker_with_the_right_reason_counts_as_named(self):
        def is_named(*entries):
            unhealthy = [{"pod": pod, "reason": reason} for pod, reason in entries]
            return storm.is_named("nan", storm.Result(victims=["a"], unhealthy=unhealthy))

        self.assertTrue(is_named(("a", "NotFinite")))
        self.assertFalse(is_named())
        self.assertFalse(is_named(("a", "Stalled")))
        self.assertFalse(is_named(("b", "NotFinite")))
        self.assertFalse(is_named(("a", "NotFinite"), ("b", "NotFinite")))

    def test_grapevine_and_torchrun_finish_after_a_kill(self):
        ended = subprocess.run([sys.executable, BENCH / "storm.py", "compare", "--systems", "grapevine", "torchrun",
                                "--scenarios", "kills", "--workers", "2", "--seconds", "5", "--interval", "5",
                                "--results", "."], capture_output=True, text=True)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        rows = re.findall(r"^(\w+), kills: goodput .* 1 of 1 faults happened; loss \d", ended.stdout, re.MULTILINE)
        self.assertEqual(rows, ["grapevine", "torchrun"], ended.stdout)
        for rate in re.findall(r"(\S+) samples/s", ended.stdout):  # steps sleep, so each worker makes at most 51
            self.assertLessEqual(float(rate), 2 * 51 * 8 / 5, ended.stdout)


if __name__ == "__main__":
    unittest.main()
