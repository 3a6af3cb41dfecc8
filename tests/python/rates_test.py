# labels: slow each_change also_oldest
"""Tests how learning rates grow with the number of workers."""

import itertools
import unittest

import torch

from grapevine._optimizers.hooks import StepHooks
from grapevine._optimizers.scales import Scale, StepScales


class RatesTest(unittest.TestCase):
    def setUp(self):
        self.weight = torch.nn.Parameter(torch.zeros(1, dtype=torch.float64))
        self.weight.grad = -torch.ones_like(self.weight)
        self.optimizer = torch.optim.SGD([self.weight], lr=0.5)

    def hooks(self, factor):
        self.counted, self.warned = [], set()
        return StepHooks([self.optimizer], lambda _: None, self.counted.append, lambda _: Scale(factor()),
                         warn=lambda reason, _: self.warned.add(reason))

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
        scales = StepScales([self.optimizer])
        scales.lr_scale, scales.workers = "linear", 4
        self.hooks(lambda: scales.of(self.optimizer).factor)
        self.assertEqual(self.steps(2), [4, 4])
        scales.lr_scale = "sqrt"
        self.assertEqual(self.steps(1), [2])
        scales.workers = 9
        self.assertEqual(self.steps(1), [3])
        scales.lr_scale = "none"
        self.assertEqual(self.steps(1), [1])

    def test_a_step_that_fails_leaves_the_rate(self):
        hooks = self.hooks(lambda: 4)
        with self.assertRaises(ZeroDivisionError):
            self.optimizer.step(lambda: 1 / 0)
        hooks.forget_failed_steps()
        self.assertAlmostEqual(self.steps(1)[0], 4)

    def test_a_closure_sees_and_sets_the_scripts_own_rate(self):
        class Twice(torch.optim.SGD):
            def step(self, closure):
                closure()
                super().step(closure)

        def halve():
            self.optimizer.param_groups[0]["lr"] *= 0.5
            self.seen.append(float(self.optimizer.param_groups[0]["lr"]))

        for (kind, seen), number, factor in itertools.product(((torch.optim.SGD, [0.25]), (Twice, [0.25, 0.125])),
                                                              (float, torch.tensor), (0, 1, 4)):
            self.optimizer, self.seen, before = kind([self.weight], lr=number(0.5)), [], self.weight.item()
            self.hooks(lambda factor=factor: factor)
            self.optimizer.step(halve)
            self.assertEqual((self.seen, self.optimizer.param_groups[0]["lr"], self.warned), (seen, seen[-1], set()))
            self.assertEqual(self.weight.item() - before, factor * seen[-1])

    def test_a_rate_that_a_hook_sets_in_the_step_is_that_of_the_next_step_and_causes_a_warning(self):
        for change, moved in ((lambda rate: rate / 2, 2 + 1 + 0.5), (lambda _: 0.125, 2 + 0.125 + 0.125),
                              (lambda _: 0.5, 2 + 2 + 2)):
            self.setUp()
            self.optimizer.register_step_post_hook(
                lambda own, *_, change=change: own.param_groups[0].update(lr=change(own.param_groups[0]["lr"])))
            self.hooks(lambda: 4)
            for _ in range(3):
                self.optimizer.step()
            self.assertEqual((self.weight.item(), self.warned), (moved, {"RateSetByOptimizer"}))

    def test_a_decay_by_exactly_the_factor_is_not_taken_for_a_constant_schedule(self):
        schedulers = torch.optim.lr_scheduler
        cases = ((lambda own: schedulers.StepLR(own, 2, 0.5), 1 + 1 + 0.5 + 0.5 + 0.25),
                 (lambda own: schedulers.LambdaLR(own, lambda _: 1), 5))
        for (make, moved), closure in itertools.product(cases, (None, lambda: None)):
            self.setUp()
            scheduler = make(self.optimizer)
            self.optimizer.register_step_post_hook(lambda *_, scheduler=scheduler: scheduler.step())
            self.hooks(lambda: 2)
            for _ in range(5):
                self.optimizer.step(closure)
            self.assertEqual(self.weight.item(), moved)

    def test_a_hook_may_write_to_a_rate_that_is_a_tensor_or_replace_it(self):
        for change, moved, is_same in ((lambda rate: rate.div_(2), 2 + 1 + 0.5, True),
                                       (lambda rate: rate.fill_(0.125), 2 + 0.125 + 0.125, True),
                                       (lambda rate: rate.fill_(0.5), 2 + 2 + 2, True),
                                       (lambda rate: rate / 2, 2 + 1 + 0.5, False),
                                       (lambda _: 0.125, 2 + 0.125 + 0.125, False)):
            self.assertEqual(self.steps_with_tensor_rate(change), (moved, is_same, {"RateSetByOptimizer"}))

    def test_a_tensor_that_keeps_its_value_causes_no_warning(self):
        for change in (lambda rate: rate, lambda rate: rate.mul_(1), torch.clone, float):
            self.assertEqual(self.steps_with_tensor_rate(change), (6, True, set()))
        with torch.inference_mode():
            self.assertEqual(self.steps_with_tensor_rate(lambda rate: rate), (6, True, set()))

    def steps_with_tensor_rate(self, change):
        """The weight after three steps, whether the group still has the script's tensor, and the warnings."""
        self.setUp()
        group = self.optimizer.param_groups[0]
        group["lr"] = rate = torch.tensor(0.5)
        self.optimizer.register_step_post_hook(lambda *_: group.update(lr=change(group["lr"])))
        self.hooks(lambda: 4)
        for _ in range(3):
            self.optimizer.step()
        return self.weight.item(), group["lr"] is rate, self.warned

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
