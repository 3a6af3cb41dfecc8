"""What a script tells its sidecar about the learning rates of its steps."""

import unittest

import torch

from grapevine._weights.rates import StepRates


class StepRatesTest(unittest.TestCase):
    def setUp(self):
        self.parameters = [torch.nn.Parameter(torch.zeros(1)) for _ in range(3)]
        for each in self.parameters[:2]:  # the third is frozen
            each.grad = torch.zeros(1)
        self.optimizer = torch.optim.SGD([{"params": self.parameters[:1]}, {"params": self.parameters[1:]}], lr=1)
        self.rates = StepRates([self.optimizer])

    def steps(self, *rates, factor=1.0):
        for pair in rates:
            for group, rate in zip(self.optimizer.param_groups, pair, strict=True):
                group["lr"] = rate
            self.rates.note_step(factor)
        report = self.rates.report()
        return report["rate_sum"], report["training_changed"]

    def test_sums_the_largest_rate_of_each_step(self):
        self.assertEqual(self.steps((1, 2), (3, 2), factor=2), (10, False))
        self.assertEqual(self.steps(), (0, False))

    def test_a_jump_of_any_group_is_a_change(self):
        self.steps((1, 0))
        self.assertEqual(self.steps((1, 1e-6), (1, 1e-6)), (2, True))
        self.assertEqual(self.steps((1, 2e-6)), (1, False))
        self.assertEqual(self.steps((1, 1e-3)), (1, True))

    def test_a_pause_or_a_drop_is_no_change(self):
        self.assertEqual(self.steps((1, 1), (0, 0), (1, 1), (0.125, 0.125)), (2.125, False))

    def test_a_parameter_is_a_change_only_when_it_first_thaws(self):
        self.steps((1, 1))
        for grad, changed in ((None, False), (torch.zeros(1), True), (None, False), (torch.zeros(1), False)):
            self.parameters[2].grad = grad
            self.assertEqual(self.steps((1, 1)), (1, changed))

    def test_an_outer_step_counts_at_the_highest_rate_so_far(self):
        self.steps((2, 2), (1, 1))
        self.rates.note_outer_step(50)
        self.assertEqual(self.steps(), (100, False))

    def test_a_rate_may_be_a_tensor_or_left_to_the_optimizer(self):
        self.assertEqual(self.steps((torch.tensor(2.0), None)), (2, False))


if __name__ == "__main__":
    unittest.main()
