"""Tests how learning rates grow with the number of workers."""

import unittest

import torch

from grapevine._weights.steps import ScaledRates, rate_factor


class RatesTest(unittest.TestCase):
    def setUp(self):
        self.weight = torch.nn.Parameter(torch.zeros(1, dtype=torch.float64))
        self.weight.grad = -torch.ones_like(self.weight)
        self.optimizer = torch.optim.SGD([self.weight], lr=0.5)
        self.workers = 4

    def steps(self, count):
        """How many times as far as by itself the optimizer goes in each."""
        factors = []
        for _ in range(count):
            before = self.weight.item()
            self.optimizer.step()
            factors.append((self.weight.item() - before) / 0.5)
            self.assertEqual(self.optimizer.param_groups[0]["lr"], 0.5)  # as schedulers and the script see it
        return factors

    def test_the_factor_follows_the_workers_from_the_first_step(self):
        scale = "linear"
        ScaledRates(self.optimizer, lambda: rate_factor(scale, self.workers))
        self.assertEqual(self.steps(2), [4, 4])
        scale = "sqrt"
        self.assertEqual(self.steps(1), [2])
        self.workers = 9
        self.assertEqual(self.steps(1), [3])
        scale = "none"
        self.assertEqual(self.steps(1), [1])

    def test_a_step_that_fails_leaves_the_rate(self):
        ScaledRates(self.optimizer, lambda: 4)
        with self.assertRaises(ZeroDivisionError):
            self.optimizer.step(lambda: 1 / 0)
        self.assertAlmostEqual(self.steps(1)[0], 4)


if __name__ == "__main__":
    unittest.main()
