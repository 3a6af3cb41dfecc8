# labels: slow each_change frameworks
"""Tests which weight decay is found in the optimisers of other packages."""

import unittest

import schedulefree
import torch
from transformers.optimization import Adafactor

from grapevine._optimizers.traits import Decay, Traits, traits_of
from hand_written_optimizers import Lion

DECOUPLED = Traits(decays=(Decay(0, "weight_decay"),))


def weights():
    return torch.nn.Linear(4, 3).parameters()


class Test(unittest.TestCase):
    def test_schedule_free_optimizers_in_eval_mode_and_with_a_long_warm_up(self):
        self.assertEqual(traits_of(schedulefree.AdamWScheduleFree(weights(), warmup_steps=10_000)), DECOUPLED)
        self.assertEqual(traits_of(schedulefree.AdamWScheduleFreeClosure(weights())), DECOUPLED)
        self.assertEqual(traits_of(schedulefree.RAdamScheduleFree(weights())), DECOUPLED)
        self.assertEqual(traits_of(schedulefree.SGDScheduleFree(weights())), Traits(like_sgd=True))

    def test_the_schedule_free_wrapper_has_a_decay_of_its_own(self):
        at_y = Decay(None, "weight_decay_at_y")
        for base, decays in ((torch.optim.Adagrad, (at_y,)), (Lion, (at_y, *DECOUPLED.decays))):
            self.assertEqual(traits_of(schedulefree.ScheduleFreeWrapper(base(weights(), 0.1))), Traits(decays=decays))

    def test_the_decay_of_adafactor_is_divided_only_if_it_uses_the_given_rate(self):
        for scales in (False, True):
            optimizer = Adafactor(weights(), 0.1, relative_step=False, scale_parameter=scales)
            self.assertEqual(traits_of(optimizer), DECOUPLED)
        without_rate = Traits(decays=(Decay(0, "weight_decay", power=0),))
        self.assertEqual(traits_of(optimizer := Adafactor(weights())), without_rate)
        optimizer.param_groups[0]["lr"] = 0.1  # as its scheduler does
        self.assertEqual(traits_of(optimizer), without_rate)


if __name__ == "__main__":
    unittest.main()
