"""What a script tells its sidecar about its steps."""

import unittest

import torch

from grapevine._optimizers.measures import StepLength, StepRates
from grapevine._optimizers.scales import Scale
from grapevine._optimizers.traits import Decay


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
            self.rates.note_step(lambda _: Scale(factor))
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

    def test_a_rate_may_be_a_tensor_or_left_to_the_optimizer(self):
        self.assertEqual(self.steps((torch.tensor(2.0), None)), (2, False))

    def test_a_sum_that_is_not_finite_is_left_out(self):
        self.optimizer.param_groups[0]["lr"] = float("inf")
        self.rates.note_step(lambda _: Scale())
        self.assertEqual(self.rates.report(), {"decay_sum": 0, "bound_sum": 0, "training_changed": False})

    def test_decay_is_amplified_by_momentum_and_only_adam_and_rmsprop_have_a_bound(self):
        weights = [torch.nn.Parameter(torch.zeros(100))]
        for optimizer, decay, bound in ((torch.optim.SGD(weights, 0.1, 0.75, weight_decay=0.5), 0.4, 0),
                                        (torch.optim.AdamW(weights, 0.1, weight_decay=0.5), 0.1, 20),
                                        (torch.optim.RMSprop(weights, 0.1), 0, 20)):
            rates = StepRates([optimizer])
            rates.note_step(lambda _: Scale(2))
            report = rates.report()
            self.assertAlmostEqual(report["decay_sum"], decay)
            self.assertAlmostEqual(report["bound_sum"], bound)

    def test_each_optimizer_has_its_own_factor_and_a_divided_decay_has_none(self):
        adamw = torch.optim.AdamW([torch.nn.Parameter(torch.zeros(100))], 0.1, weight_decay=0.5)
        sgd = torch.optim.SGD(self.parameters, 1.0, weight_decay=0.01)
        rates = StepRates([adamw, sgd])
        rates.note_step({adamw: Scale(4, (Decay(0, "weight_decay"),)), sgd: Scale(0.5)}.get)
        self.assertEqual(rates.report(), {"rate_sum": 0.5, "decay_sum": 0.05, "bound_sum": 40,
                                          "training_changed": False})


class StepLengthTest(unittest.TestCase):
    def test_it_is_that_of_the_steps_without_the_edits_between_them(self):
        model = torch.nn.Sequential(*(torch.nn.Conv2d(8, 8, 3, bias=False) for _ in range(5)))
        model.to(memory_format=torch.channels_last)
        length = StepLength([optimizer := torch.optim.SGD(model.parameters(), lr=0.5)])
        for steps in (1, 3):
            for _ in range(steps):
                for each in model.parameters():
                    each.grad = torch.ones_like(each)
                    each.data.normal_()
                length.before_step(optimizer, samples=True)
                optimizer.step()
                length.after_step()
            model[2].weight.data = model[2].weight.data.clone()
            for _ in range(steps):  # the whole model may replace a part before it is handed over
                length.take()
            self.assertAlmostEqual(length.report()["step_length"], steps * 0.5 * (5 * 8 * 8 * 9) ** 0.5, places=3)
        length.take()
        self.assertEqual(length.report(), {}, "a step without hooks has no known length")


if __name__ == "__main__":
    unittest.main()
