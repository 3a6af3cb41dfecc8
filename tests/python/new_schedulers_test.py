"""Tests schedulers that a script makes inside its loop, against a fake sidecar."""

import unittest
import warnings

import torch
from torch.optim import lr_scheduler

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end


def warm_up(optimizer, epoch):
    """As torchvision's detection does. The rate at batch n is n + 1."""
    return lr_scheduler.LinearLR(optimizer, 0.1, total_iters=9) if epoch == 0 else None


class Test(SidecarTest):
    def train(self, make, *messages, donated=None, donate_at=None):
        """4 epochs of 10 batches. Returns the rate of each step."""
        model, rates = torch.nn.Linear(1, 1), []
        optimizer = torch.optim.SGD(model.parameters(), lr=10)
        with self.job(*messages, end(40, chief=False)[:1]) as self.sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            self.sidecar.donated = donated
            loader = grapevine.loader(range(10))
            grapevine.join(model, optimizer)
            for epoch in grapevine.epochs(4):
                scheduler = make(optimizer, epoch)
                for _ in loader:
                    rates.append(round(optimizer.param_groups[0]["lr"], 6))
                    optimizer.step()
                    if scheduler is not None:
                        scheduler.step()
                    if len(rates) == donate_at:
                        self.state = donate()
        return rates

    def test_a_worker_with_all_batches_has_the_rates_of_the_script_alone(self):
        self.assertEqual(self.train(warm_up, batches(*range(12))), [*range(1, 11), 10, 10])

    def test_it_causes_a_warning_also_in_a_worker_that_joins_after_its_epoch(self):
        self.train(warm_up, batches(0, 1, 2), donate_at=2)
        self.assertEqual(self.sidecar.warnings, ["SchedulerMadeInLoop"])
        self.train(warm_up, batches(25), donated=self.state)
        self.assertEqual(self.sidecar.warnings, ["SchedulerMadeInLoop"])

    def test_a_worker_that_joins_during_a_warm_up_does_not_lower_the_rate_twice(self):
        self.train(warm_up, batches(0, 1, 2), donate_at=2)
        self.assertEqual(self.train(warm_up, batches(4, 8, 12), donated=self.state), [1, 6, 10])

    def test_that_of_another_optimizer_is_left_alone(self):
        other = torch.optim.SGD(torch.nn.Linear(1, 1).parameters(), lr=1)
        self.train(lambda *_: lr_scheduler.ExponentialLR(other, 0.5), batches(0, 25))
        self.assertEqual((other.param_groups[0]["lr"], self.sidecar.warnings), (0.25, []))


if __name__ == "__main__":
    unittest.main()
