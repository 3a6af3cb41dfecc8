"""Tests a hand-written loop on a pretended GPU exactly, against a fake sidecar."""

import gc
import unittest
from unittest import mock

import torch

import grapevine
import pretended_gpu
from exchanging_sidecar import ExchangeTest
from grapevine._weights import stage

ELEMENTS = 10_000


def setUpModule():
    pretended_gpu.install()


class AddRate(torch.optim.Optimizer):
    """Never waits for the GPU."""

    __module__ = "torch.optim.add_rate"  # so that it is not probed

    def step(self):
        for group in self.param_groups:
            group["params"][0].data.add_(group["lr"])


class GpuTest(ExchangeTest):
    def setUp(self):
        super().setUp()
        gc.collect()
        self.machine = pretended_gpu.machine = pretended_gpu.Machine()
        self.model = torch.nn.ParameterList([torch.zeros(ELEMENTS, device="cuda")])
        self.optimizer = AddRate(self.model.parameters(), {"lr": 1.0})

    def weight(self):
        """As the current stream sees it."""
        return self.model[0].data[0].item()


class StagingTest(GpuTest):
    def is_large(self):
        return self.machine.allocated[0] >= 2 * 4 * ELEMENTS

    @mock.patch.object(stage, "PIECE_ELEMENTS", ELEMENTS // 4)
    def test_the_chief_evaluates_without_the_large_buffer(self):
        seen = []
        with self.exchanging(40):
            loader = grapevine.loader(range(20))
            grapevine.join(self.model, self.optimizer)
            for epoch in grapevine.epochs(2):
                for _ in loader:
                    self.optimizer.step()
                    grapevine.due(1)
                    before = self.is_large()
                    if grapevine.due(14):
                        seen.append(("due", before, self.is_large()))
                if epoch == 0 and grapevine.turn():
                    seen.append(("turn", before, self.is_large()))
            grapevine.finish(lambda: seen.append(("finish", before, self.is_large())))
        self.assertEqual(seen, [(each, True, False) for each in ("due", "turn", "due", "finish")])


if __name__ == "__main__":
    unittest.main()
