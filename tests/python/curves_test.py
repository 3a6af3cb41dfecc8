# labels: slow each_change frameworks
"""Reads the curves of real runs with TensorBoard, and their traces."""

import json
import shutil
import subprocess
import sys

import pytest
from tensorboard.backend.event_processing.event_multiplexer import EventMultiplexer

from runs import GRAPEVINE, SCRIPTS, RunTest


class Test(RunTest):
    maxDiff = None

    def curves(self):
        """As `tensorboard --logdir checkpoints` has them: each step and value, by the run's name and the curve's."""
        runs = EventMultiplexer(size_guidance={"scalars": 0}).AddRunsFromDirectory(str(self.folder / "checkpoints"))
        runs.Reload()
        return {run.rpartition("/curves/")[2]: {tag: [(each.step, each.value) for each in runs.Scalars(run, tag)]
                                                for tag in tags["scalars"]} for run, tags in runs.Runs().items()}

    def test_each_step_has_the_mean_of_the_workers(self):
        name = "it's <b> & \"x\""
        self.run_script("logs_numbers.py", "--workers", "2", "--name", name, "--set", "script.evenShares=true",
                        arguments=["30"], MEMBERS="2")
        self.assertEqual(self.curves(), {name: {
            "step": [(step, step) for step in range(30)], "member": [(step, 1.5) for step in range(30)],
            "<b>/../\n": [(step, 1) for step in range(30)], "rare": [(0, 0), (10, 10), (20, 20)],
            "result/score": [(30, 7)], "before": [(0, 1)], "after": [(30, 1)]}})

    def test_a_resumed_run_replaces_the_points_after_its_checkpoint_and_keeps_its_curve_if_it_is_renamed(self):
        uid = self.run_script("logs_numbers.py", "--name", "first", arguments=["10"])["uid"]
        folder = self.folder / "checkpoints" / uid
        (kept,) = folder.glob("*.safetensors")
        self.run_script("logs_numbers.py", "--resume", uid, "--set", "failurePolicy.maxRestarts=0",
                        arguments=["40", "25"], status=1)
        self.assertEqual(self.curves()["first"]["step"], [(step, step) for step in range(25)])
        for later in set(folder.glob("*.safetensors")) - {kept}:  # as after SIGKILL
            later.unlink()
        self.run_script("logs_numbers.py", "--resume", uid, "--name", "second", arguments=["20"], OFFSET="100")
        ((name, curves),) = self.curves().items()
        self.assertEqual(name, "second")
        self.assertEqual(curves["step"], [*((step, step) for step in range(11)),
                                          *((step, step + 100) for step in range(10, 20))])
        self.assertEqual(curves["after"], [(10, 1), (20, 1)])  # the first is at the checkpoint's step

    def test_a_trace_has_all_steps_of_a_script(self):
        self.run_script("logs_numbers.py", "--profile", "traces", arguments=["30"])
        (trace,) = (self.folder / "traces").iterdir()
        steps = [each["args"]["steps"] for each in json.loads(trace.read_text()) if each["name"] == "step"]
        self.assertEqual(sum(steps), 30)
        before = trace.read_text()
        self.call("resume", "--", sys.executable, SCRIPTS / "logs_numbers.py", "40")
        self.assertEqual(trace.read_text(), before)

    def test_a_sweep_of_a_built_in_model(self):
        shutil.copy(SCRIPTS.parents[2] / "examples/digits.yaml", self.folder)
        for rate in "0.01", "0.02":
            subprocess.run([GRAPEVINE, "run", "digits.yaml", "--name", f"rate-{rate}", "--report", "report.json",
                            "--workers", "2", "--set", "training.epochs=20", "--set", f"training.learningRate={rate}"],
                           cwd=self.folder, check=True, timeout=600)
        curves, report = self.curves(), json.loads((self.folder / "report.json").read_text())
        self.assertEqual(set(curves), {"rate-0.01", "rate-0.02"})
        last = curves["rate-0.02"]
        self.assertEqual(last["result/accuracy"], [(last["loss"][-1][0], pytest.approx(report["accuracy"]))])
        self.assertLess(last["loss"][-1][1], 1)  # of 2.3 by guessing
