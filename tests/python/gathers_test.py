# labels: also_oldest
"""Tests which scripts that gather from all ranks are refused, against a fake sidecar."""

import unittest

import torch
import torch.distributed as dist
import torch.distributed.nn.functional

import grapevine
from fake_sidecar import SidecarTest, end, even


def into_list(own):
    dist.all_gather(found := [torch.empty_like(own)], own.detach())
    return found[0]


def into_tensor(own):
    dist.all_gather_into_tensor(found := torch.empty_like(own), input_tensor=own.detach())
    return found


def with_gradients(own):
    return torch.distributed.nn.functional.all_gather(own)[0]


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
        self.addCleanup(dist.destroy_process_group)

    def train(self, before=lambda own: own, after=lambda own: own, world=2, steps=2, **settings):
        """Both functions get the model's output, around the backward pass. Returns the steps that were made."""
        model, made = torch.nn.Linear(2, 2), 0
        optimizer = torch.optim.SGD(model.parameters())
        with self.job(even(steps, world), end(2 * world)[:steps - 1], world=world, **settings):
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(2):
                own = model(torch.rand(3, 2))
                (own * before(own)).sum().backward()
                after(own)
                optimizer.step()
                made += 1
        return made

    def test_negatives_are_refused_with_the_remedy(self):
        for gather in into_list, into_tensor, with_gradients:
            with self.subTest(gather), self.assertRaisesRegex(grapevine.Unsupported, "script.gatherWithinWorker=true"):
                self.train(gather, steps=1)

    def test_the_setting_and_a_single_worker_accept_them(self):
        self.assertEqual((self.train(into_list, gather_within_worker=True), self.train(into_list, world=1)), (2, 2))

    def test_numbers_for_a_log_may_be_gathered(self):
        self.assertEqual(self.train(lambda own: into_list(own.sum().repeat(2)), after=into_list), 2)


if __name__ == "__main__":
    unittest.main()
