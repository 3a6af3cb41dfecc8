# labels: slow each_change
"""Tests that weights which arrive outside of a step stay within the script's clamp, and that no others are cut off."""

import unittest

import torch

import grapevine
from exchanging_sidecar import ExchangeTest, worker
from fake_sidecar import donate


class Test(ExchangeTest):
    def join(self, value, dtype=torch.float32):
        self.weight = torch.nn.Parameter(torch.full((3,), value, dtype=dtype))
        grapevine.join(torch.nn.ParameterList([self.weight]), optimizer := torch.optim.SGD([self.weight], lr=0))
        return optimizer

    def around_wait(self, after_step, change=1.0, dtype=torch.float32):
        """The first weight before and after a wait in step 20, while each exchange adds `change`."""
        with self.exchanging(1000, change=change, members=2) as sidecar:
            optimizer = self.join(0.0, dtype)
            for number in grapevine.steps(1000):
                if number == 20:
                    break
                optimizer.step()
                if number == 19:
                    self.state = donate()  # before the clamp, as the sidecar may ask within a step
                after_step(self.weight.data, number)
            before = self.weight[0].item()
            worker().replica.sync.add_arrived()
            sidecar.unplayed.clear()
        return before, self.weight[0].item()

    def of_new_worker(self, value):
        with self.exchanging(1000, change=0.0, members=2) as sidecar:
            sidecar.donated = self.state
            self.join(value)
            return next(self.weight[0].item() for _ in grapevine.steps(1000))

    def test_a_worker_that_has_waited_or_joined_is_within_the_limit(self):
        for side in (1, -1):
            self.assertEqual(self.around_wait(lambda weight, _: weight.clamp_(-9.5, 9.5), side), 2 * (side * 9.5,))
            self.assertEqual([self.of_new_worker(side * each) for each in (11.0, 3.0)], [side * 9.5, side * 3])

    def test_a_new_worker_passes_on_the_limit_only_until_its_own_script_has_had_a_step(self):
        for steps, expected in ((0, 9.5), (1, 11)):
            self.around_wait(lambda weight, _: weight.clamp_(max=9.5))
            with self.exchanging(1000, members=2, donated=self.state):
                optimizer = self.join(0.0)
                for number in grapevine.steps(1000):
                    if number == steps:
                        break
                    optimizer.step()  # this script has no clamp
                self.state = donate()
            self.assertEqual(self.of_new_worker(11.0), expected)

    def test_the_limit_has_the_precision_of_the_weights(self):
        for dtype in (torch.bfloat16, torch.float64):
            found = self.around_wait(lambda weight, _: weight.clamp_(max=0.1), dtype=dtype)
            self.assertEqual(found, 2 * (torch.tensor(0.1, dtype=dtype).item(),))

    def test_other_changes_by_the_script_are_no_limit(self):
        for name, change in {"a decay": lambda weight, _: weight.mul_(0.99),
                             "restored values": lambda weight, _: weight.copy_(torch.arange(3)),
                             "a limit that moves": lambda weight, number: weight.clamp_(max=number / 4),
                             "one that has ended": lambda weight, number: number < 12 and weight.clamp_(max=0.5),
                             "one for some elements": lambda weight, _: weight[1:].clamp_(max=0.5)}.items():
            self.around_wait(change)
            self.assertEqual(self.of_new_worker(100.0), 100, name)

    def test_a_limit_that_has_ended_since_the_last_look_does_not_apply(self):
        self.assertEqual(self.around_wait(lambda weight, number: number < 18 and weight.clamp_(max=0.5)), (2.5, 3.5))
        self.assertEqual(self.of_new_worker(100.0), 100)


if __name__ == "__main__":
    unittest.main()
