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
        """4 epochs of 10 batches. Returns the rates of the steps that count."""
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
                    if not grapevine._here().batches.extra:
                        rates.append(round(optimizer.param_groups[0]["lr"], 6))
                    optimizer.step()
                    if scheduler is not None:
                        scheduler.step()
                    if len(rates) == donate_at:
                        self.state = donate()
        return rates

    def test_a_worker_with_all_batches_has_the_rates_of_the_script_alone(self):
        self.assertEqual(self.train(warm_up, batches(*range(12))), [*range(1, 11), 10, 10])

    def test_a_warm_up_is_completed_over_the_last_batches_of_other_workers(self):
        self.assertEqual((self.train(warm_up, batches(0, 3, 5, 12)), self.sidecar.warnings), ([1, 2, 5, 10], []))

    def test_a_worker_that_joins_during_it_does_not_lower_the_rate_twice(self):
        self.train(warm_up, batches(0, 1, 2), donate_at=2)
        self.assertEqual(self.train(warm_up, batches(4, 6, 12), donated=self.state), [1, 6, 10])
        self.assertEqual(self.train(warm_up, batches(25, 26), donated=self.state), [10, 10])
        self.assertEqual(self.sidecar.warnings, [])

    def test_a_new_chief_that_repeats_its_epoch_keeps_the_rate(self):
        epochs, state = [], {"epochs": 0, "turn": 0, "takes_turns": True}
        rates = self.train(lambda optimizer, epoch: epochs.append(epoch) or warm_up(optimizer, epoch),
                           batches(0, 10, chief=False, state=state), batches(11, 20, state=state))
        self.assertEqual((epochs[:5], rates), ([0, 1, 0, 1, 2], [1, 10, 10, 10]))

    def test_one_for_each_epoch_starts_with_that_epoch_also_if_the_worker_has_no_batch_in_it(self):
        rates = self.train(lambda optimizer, _: lr_scheduler.ExponentialLR(optimizer, 0.9), batches(0, 14, 16, 30))
        self.assertEqual(rates, [round(10 * 0.9**steps, 6) for steps in (0, 10, 15, 30)])

    def test_one_that_is_stepped_in_later_epochs_causes_a_warning_and_counts_from_the_start_in_a_new_worker(self):
        def once(optimizer, _):
            if optimizer not in made:
                made[optimizer] = lr_scheduler.LambdaLR(optimizer, lambda step: step / 10)
            return made[optimizer]

        made = {}
        self.train(once, batches(0, 10, 11), donate_at=3)
        self.assertEqual(self.sidecar.warnings, ["SchedulerMadeInLoop"])
        self.assertEqual(self.train(once, batches(24, 25), donated=self.state), [0, 25])

    def test_that_of_another_optimizer_is_left_alone(self):
        other = torch.optim.SGD(torch.nn.Linear(1, 1).parameters(), lr=1)
        self.train(lambda *_: lr_scheduler.ExponentialLR(other, 0.5), batches(0, 25))
        self.assertEqual((other.param_groups[0]["lr"], self.sidecar.warnings), (0.25, []))


if __name__ == "__main__":
    unittest.main()
