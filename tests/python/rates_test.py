"""Tests how learning rates grow with the number of workers."""

import unittest

import torch

from grapevine._optimizers.hooks import StepHooks, rate_factor


class RatesTest(unittest.TestCase):
    def setUp(self):
        self.weight = torch.nn.Parameter(torch.zeros(1, dtype=torch.float64))
        self.weight.grad = -torch.ones_like(self.weight)
        self.optimizer = torch.optim.SGD([self.weight], lr=0.5)
        self.workers = 4

    def hooks(self, factor):
        self.counted = []
        return StepHooks([self.optimizer], lambda _: None, self.counted.append, factor)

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
        self.hooks(lambda: rate_factor(scale, self.workers))
        self.assertEqual(self.steps(2), [4, 4])
        scale = "sqrt"
        self.assertEqual(self.steps(1), [2])
        self.workers = 9
        self.assertEqual(self.steps(1), [3])
        scale = "none"
        self.assertEqual(self.steps(1), [1])

    def test_a_step_that_fails_leaves_the_rate(self):
        hooks = self.hooks(lambda: 4)
        with self.assertRaises(ZeroDivisionError):
            self.optimizer.step(lambda: 1 / 0)
        hooks.forget_failed_steps()
        self.assertAlmostEqual(self.steps(1)[0], 4)

    def test_the_step_of_a_base_class_or_of_an_inner_optimizer_counts_and_is_scaled_once(self):
        class Derived(torch.optim.SGD):
            def step(self):
                super().step()

        class Wrapper(torch.optim.Optimizer):
            def __init__(self, parameters, lr):
                self.inner = torch.optim.SGD(parameters, lr)
                super().__init__(self.inner.param_groups, self.inner.defaults)

            def step(self):
                self.inner.step()

        for kind in (Derived, Wrapper):
            self.optimizer = kind([self.weight], lr=0.5)
            self.hooks(lambda: 4)
            self.assertEqual((self.steps(2), self.counted), ([4, 4], 2 * [self.optimizer]))
        self.optimizer.inner.step()  # as a script with SAM does
        self.assertEqual(self.counted, 3 * [self.optimizer])


if __name__ == "__main__":
    unittest.main()
