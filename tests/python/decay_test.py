# labels: also_oldest
"""Tests that the factor of the learning rate leaves decoupled weight decay as it is under DDP."""

import functools
import unittest
from unittest import mock

import torch
from torch import optim

import grapevine
import hand_written_optimizers as own
from exchanging_sidecar import ExchangeTest, worker
from fake_sidecar import donate
from grapevine._optimizers.hooks import StepHooks
from grapevine._optimizers.scales import Scale
from grapevine._optimizers.traits import Decay, traits_of
from grapevine._weights.state import read_state

RATE, DECAY, STEPS = 0.01, 0.5, 20


def with_options(kind, **options):
    return functools.partial(kind, **options)


def with_tensors(parameters, lr, weight_decay):
    return optim.AdamW(parameters, torch.tensor(lr), weight_decay=torch.tensor(weight_decay), foreach=False)


DECOUPLED = [optim.AdamW, optim.Muon, optim.Adafactor, with_tensors,
             *(with_options(optim.AdamW, **{name: True}) for name in ("fused", "foreach", "amsgrad", "maximize")),
             *(with_options(kind, decoupled_weight_decay=True)
               for kind in (optim.Adam, optim.NAdam, optim.RAdam, own.NotCopyableAdam)),
             own.Lion, own.OtherName, own.DecayInAttribute, own.DecayWithoutRate, own.DecayBySquaredRate,
             own.StateFromConstructor, own.NotCopyable]
COUPLED = [optim.Adam, optim.NAdam, optim.RAdam, optim.Adamax, optim.RMSprop, optim.Adagrad, optim.Adadelta, optim.SGD,
           with_options(optim.SGD, momentum=0.9), own.NotCopyableAdam]


def layer():
    model = torch.nn.Linear(64, 8, bias=False)
    torch.nn.init.ones_(model.weight)
    return model


def noisy_step(model, optimizer):
    """The first row has no gradient, so only the decay changes it."""
    model.weight.grad = torch.randn_like(model.weight)
    model.weight.grad[0] = 0
    optimizer.step()


class DecayTest(ExchangeTest):
    def unused_row(self, kind, **settings):
        """After training, and the rate in the last step."""
        model, rates = layer(), []
        optimizer = kind(model.parameters(), lr=RATE, weight_decay=DECAY)

        def step(*arguments):
            if not rates:
                optimizer.register_step_pre_hook(lambda *_: rates.append(float(optimizer.param_groups[0]["lr"])))
            noisy_step(*arguments)

        torch.manual_seed(0)
        return self.train(model, optimizer, STEPS, step, **settings)[0].item(), rates[-1]

    def test_sixteen_workers_decay_as_one_does(self):
        for kind in DECOUPLED:
            with self.subTest(kind):
                row, rate = self.unused_row(kind, members=16, lr_scale="auto")
                self.assertAlmostEqual(row, (1 - RATE * DECAY) ** STEPS, places=5)
                self.assertGreater(rate, 3 * RATE)

    def test_an_explicit_factor_acts_as_if_the_script_had_multiplied_its_rate(self):
        for lr_scale, factor in (("none", 1), ("sqrt", 4), ("linear", 16)):
            row, _ = self.unused_row(optim.AdamW, members=16, lr_scale=lr_scale)
            self.assertAlmostEqual(row, (1 - factor * RATE * DECAY) ** STEPS, places=5)

    def test_the_script_its_closure_and_a_new_worker_see_the_scripts_values_and_the_sidecar_the_true_decay(self):
        optimizer = optim.AdamW((model := layer()).parameters(), RATE, weight_decay=0)
        group, decays = optimizer.param_groups[0], [0.1 * (step + 1) for step in range(STEPS)]

        def closure():
            self.assertEqual((group["lr"], group["weight_decay"]), (RATE, decay))
            model.weight.grad = torch.randn_like(model.weight)

        with (self.exchanging(STEPS, members=16, lr_scale="auto") as sidecar,
              mock.patch.object(sidecar, "send", wraps=sidecar.send) as send):
            grapevine.join(model, optimizer)
            for step in grapevine.steps(STEPS):
                group["weight_decay"] = decay = decays[step]
                optimizer.step(closure)
                self.assertGreater(worker().replica.scales.of(optimizer).factor, 3 * (step == STEPS - 1))
                donated = read_state(donate().map)[0]["optimizers"][0]["param_groups"][0]
                for each in (group, donated):
                    self.assertEqual((each["lr"], each["weight_decay"]), (RATE, decay))
        self.assertAlmostEqual(sum(each.args[0].get("decay_sum", 0) for each in send.call_args_list),
                               RATE * sum(decays))


class HooksTest(unittest.TestCase):
    def setUp(self):
        self.model = layer()
        self.optimizer = optim.AdamW(self.model.parameters(), RATE, weight_decay=DECAY)
        self.group = self.optimizer.param_groups[0]

    def hooks(self, scale):
        return StepHooks([self.optimizer], lambda _: None, lambda _: None, lambda _: scale)

    def test_a_factor_of_0_changes_no_weight(self):
        self.hooks(Scale(0.0))
        noisy_step(self.model, self.optimizer)
        self.assertTrue(self.model.weight.eq(1).all())

    def test_a_step_that_fails_leaves_the_decay(self):
        hooks = self.hooks(Scale(4.0, traits_of(self.optimizer).decays))
        self.optimizer.register_step_pre_hook(lambda *_: 1 / 0)
        self.assertRaises(ZeroDivisionError, self.optimizer.step)
        hooks.forget_failed_steps()
        self.assertEqual(self.group["weight_decay"], DECAY)

    def test_a_decay_that_a_hook_changes_in_each_step_is_not_divided_again(self):
        group = self.group
        self.optimizer.register_step_post_hook(lambda *_: group.update(weight_decay=group["weight_decay"] / 2))
        self.hooks(Scale(4.0, traits_of(self.optimizer).decays))
        for _ in range(3):
            self.optimizer.step()
        self.assertEqual(self.group["weight_decay"], DECAY / 8)


class TraitsTest(unittest.TestCase):
    def decays(self, kind, **options):
        return traits_of(kind(layer().parameters(), **{"lr": RATE, "weight_decay": DECAY, **options})).decays

    def test_a_decay_that_is_added_to_the_gradient_is_left_alone(self):
        for kind in COUPLED:
            self.assertEqual(self.decays(kind), (), kind)

    def test_a_decay_that_is_added_to_the_normalised_gradient_is_decoupled(self):
        self.assertEqual(self.decays(own.Lamb), (Decay(0, "weight_decay"),))

    def test_each_group_is_examined_even_if_it_is_frozen_zero_or_in_16_bits(self):
        frozen, halves = torch.zeros(3, 3), torch.zeros(5, dtype=torch.bfloat16, requires_grad=True)
        for kind in (optim.Adam, type("Derived", (optim.Adam,), {})):
            groups = [{"params": layer().parameters()}, {"params": []},
                      *({"params": [each], "decoupled_weight_decay": True} for each in (frozen, halves))]
            self.assertEqual(traits_of(kind(groups)).decays, (Decay(2, "weight_decay"), Decay(3, "weight_decay")))

    def test_only_an_optimizer_of_which_no_copy_can_step_is_assumed_to_decouple(self):
        kinds = [kind for kind in (*DECOUPLED, *COUPLED)
                 if traits_of(kind(layer().parameters(), lr=RATE, weight_decay=DECAY)).assumed]
        self.assertEqual(kinds, [own.NotCopyable])


if __name__ == "__main__":
    unittest.main()
