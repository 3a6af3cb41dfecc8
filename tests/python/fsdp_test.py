# labels: slow each_change two_cores also_oldest
"""Tests a job with a worker that shards its model with FSDP2. group_test.py has more cases of several ranks."""

import json
import unittest

import torch
from safetensors.torch import load_file

from runs import SAMPLES, RunTest


class ShardedTest(RunTest):
    def began(self):
        return [json.loads(line) for line in (self.folder / "began").read_text().splitlines()]

    def check_model(self, report):
        self.assertGreater(report["accuracy"], 0.93)
        (saved,) = map(json.loads, self.saved())
        self.assertTrue(saved["own_schedule"])
        self.assertEqual(saved["scheduled"], 1)
        checkpoint, model = load_file(self.folder / report["final_checkpoint"]), torch.load(self.folder / "model.pt")
        self.assertEqual([name for name, tensor in model.items() if not tensor.equal(checkpoint[name])], [])
        self.assertEqual(len({own for each in self.began() for own in each["own"]}), 1)


class Test(ShardedTest):
    def test_fsdp_trains_beside_a_single_process(self):
        report = self.run_sizes(["fsdp:2:16", "plain:1:16"], EPOCHS="12")
        self.assertEqual(report["samples"], 12 * SAMPLES)
        self.assertEqual(self.trained(12), 12 * SAMPLES * [1])
        self.assertEqual([member["samples"] > SAMPLES / 10 for member in report["per_member"]], [True, True])
        self.assertGreater(report["exchanges"]["completed"], 10)
        self.check_model(report)


if __name__ == "__main__":
    unittest.main()
