"""Tests the job files among a release's examples. released.py copies it to that release's tests/python."""

import contextlib
import json
import pathlib
import subprocess

import yaml

from runs import GRAPEVINE, RunTest
from submit_cluster_test import ApiServer

EXAMPLES = pathlib.Path(__file__).parents[2] / "examples"
SHAPES = {"mnist": [1, 28, 28], "cifar10": [3, 32, 32], "imagenet": [3, 224, 224]}


class Test(RunTest):
    def test_the_api_server_accepts_each_job(self):
        server = ApiServer(self.enterContext(contextlib.ExitStack()))
        created = server.kubectl("create", "--validate=strict", "--dry-run=server", "--recursive", "-f", EXAMPLES)
        self.assertEqual(created.count("trainingjob."), len(list(EXAMPLES.rglob("*.yaml"))))

    def test_each_built_in_model_trains(self):
        """A few generated samples replace a dataset that is not included, and the CPU replaces a GPU."""
        files = sorted(EXAMPLES.glob("*.yaml"))
        self.assertNotEqual(files, [])
        for file in files:
            with self.subTest(file.name):
                job = yaml.safe_load(file.read_text())
                training = job["spec"]["training"]
                if shape := SHAPES.get(training["dataset"]["name"]):
                    training.update(dataset={"name": "synthetic", "shape": shape, "samples": 16}, epochs=1, batchSize=4,
                                    device="CPU", precision="Float32")
                    training["learningRateSchedule"]["warmupEpochs"] = 1
                (self.folder / "job.yaml").write_text(json.dumps(job))
                ended = subprocess.run([GRAPEVINE, "run", "job.yaml", "--workers", "2"], cwd=self.folder, timeout=600,
                                       capture_output=True, text=True)
                self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)
