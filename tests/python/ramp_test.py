"""Tests the ramp of the learning rate's factor."""

import unittest
from unittest import mock

import torch

import grapevine
from exchanging_sidecar import ExchangingSidecar
from fake_sidecar import SidecarTest, batches, end


class RampTest(SidecarTest):
    def factors(self, workers, optimizers=1, **settings):
        """Of the first optimiser's steps. `workers`: their number at each step."""
        models = [torch.nn.Linear(1, 1, bias=False) for _ in range(optimizers)]
        first, *others = (torch.optim.SGD(each.parameters(), lr=1) for each in models)
        found, steps = [], len(workers)
        with (mock.patch("fake_sidecar.FakeSidecar", ExchangingSidecar),
              self.job(batches(*range(steps)), end(steps), **settings) as sidecar):
            sidecar.lr_scale, sidecar.members = "sqrt", workers[0]
            grapevine.join(models, [first, *others])
            for step in grapevine.steps(steps):
                weight = models[0].weight
                before, weight.grad = weight.item(), -torch.ones_like(weight)
                for each in (first, *others):
                    each.step()
                found.append(round(weight.item() - before, 2))
                sidecar.members = workers[min(step + 1, steps - 1)]
            grapevine.finish()
        return found

    def test_there_is_none_by_default(self):
        self.assertEqual(self.factors([4, 4]), [2, 2])
        self.assertEqual(self.factors([4, 4], lr_ramp=False), [2, 2])

    def test_the_counted_workers_double_in_50_steps_also_with_two_optimizers(self):
        for optimizers in (1, 2):
            self.assertEqual(self.factors(201 * [8], optimizers, lr_ramp=True)[::50], [1, 1.41, 2, 2.83, 2.83])

    def test_it_falls_at_once_and_rises_from_there(self):
        found = self.factors(110 * [4] + 10 * [1] + 51 * [4], lr_ramp=True)
        self.assertEqual([found[step] for step in (109, 110, 120, 170)], [2, 1, 1, 1.41])


if __name__ == "__main__":
    unittest.main()
