# labels: also_oldest
"""Tests the weights that `join` loads before the loop: those of `--from`, and of the job's checkpoint."""

import copy
import math
import os
import unittest
import warnings
from unittest import mock

import torch
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Shard, distribute_tensor
from torch.optim.swa_utils import AveragedModel
from torch.testing._internal.distributed.fake_pg import FakeStore

import grapevine
from fake_sidecar import SidecarTest, batches, end
from grapevine._weights import checkpoint
from grapevine._weights.copies import Copies


def network():
    return nn.Sequential(nn.Linear(3, 5), nn.BatchNorm1d(5), nn.LayerNorm(5), nn.Linear(5, 1))


def trained(model):
    return {name: each + at + 1 for at, (name, each) in enumerate(model.state_dict().items())}


class Shadows:
    def __init__(self, tensors):
        self.tensors = [each.detach().clone() for each in tensors]

    def state_dict(self):
        return {"decay": torch.tensor(0.9), "tensors": [each.clone() for each in self.tensors]}

    def load_state_dict(self, state):
        self.tensors = state["tensors"]


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.enterContext(warnings.catch_warnings(action="ignore"))

    def train(self, model, tensors, before_finish=lambda: None):
        with (mock.patch.object(checkpoint, "newest_of_job", lambda: tensors),
              self.job(batches(9), end(10)) as sidecar):
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters(), 1.0))
            for _ in grapevine.steps(10):
                optimizer.step()
            before_finish()
            grapevine.finish()
        return sidecar

    def test_buffers_that_begin_or_end_as_infinite_keep_the_layout_of_the_job(self):
        def with_buffers(least, most):
            model = network()
            model.register_buffer("least", torch.tensor(least))
            model.register_buffer("most", torch.tensor(most))
            return model

        first, resumed = (self.train(with_buffers(math.inf, 0.0), each).model["tensors"]
                          for each in ({}, with_buffers(1.0, math.inf).state_dict()))
        self.assertEqual(resumed, first)

    def test_restoring_the_weights_from_before_join_is_found_after_a_resume(self):
        best = copy.deepcopy((model := network()).state_dict())
        self.assertEqual(self.train(model, trained(model), lambda: model.load_state_dict(best)).warnings,
                         ["WeightsRestored"])

    def test_copies_and_moving_averages_get_the_weights_of_from(self):
        model, other = network(), network()
        average, untouched = AveragedModel(model), Shadows(other.parameters())
        shadows = Shadows(model.parameters()), Shadows(model.state_dict().values())
        expected = trained(model)
        with (mock.patch.object(checkpoint, "read", lambda *_: expected),
              mock.patch.dict(os.environ, GRAPEVINE_FROM=__file__), self.job()):
            grapevine.join(model, torch.optim.SGD(model.parameters(), 1.0), average, untouched, *shadows)
        torch.testing.assert_close(average.module.state_dict(), expected)
        torch.testing.assert_close(shadows[0].tensors, [expected[name] for name, _ in model.named_parameters()])
        torch.testing.assert_close([each for each in shadows[1].tensors if each.is_floating_point()],
                                   [each for each in expected.values() if each.is_floating_point()])
        torch.testing.assert_close(untouched.tensors, list(other.parameters()))

    def test_a_rank_finds_plain_and_sharded_copies_of_a_sharded_model(self):
        def shard(module):
            for layer in module:
                for name, each in list(layer.named_parameters()):
                    setattr(layer, name, nn.Parameter(distribute_tensor(each, mesh, [Shard(0)], src_data_rank=None)))
            return module

        torch.distributed.init_process_group("fake", rank=1, world_size=2, store=FakeStore())
        self.addCleanup(torch.distributed.destroy_process_group)
        mesh, plain, other = init_device_mesh("cpu", (2,)), network(), network()
        expected, before = trained(plain), copy.deepcopy(other.state_dict())
        model, sharded = shard(copy.deepcopy(plain)), shard(copy.deepcopy(plain))
        Copies(model).load(expected)
        torch.testing.assert_close(plain.state_dict(), expected)
        torch.testing.assert_close(sharded[0].weight.to_local(), expected["0.weight"][3:])
        torch.testing.assert_close(other.state_dict(), before)


if __name__ == "__main__":
    unittest.main()
