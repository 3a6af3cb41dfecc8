# labels: slow each_change frameworks
"""Tests the optimisers of the package schedulefree, with a fake sidecar."""

import functools
import itertools
import unittest
from unittest import mock

import schedulefree
import torch

import grapevine
from exchanging_sidecar import PLAN, ExchangeTest, flat, network, step, worker

BETA = 0.9
KINDS = {name: functools.partial(getattr(schedulefree, name), lr=0.01) for name in (
    "AdamWScheduleFree", "AdamWScheduleFreeClosure", "AdamWScheduleFreeReference", "SGDScheduleFree",
    "SGDScheduleFreeClosure", "SGDScheduleFreeReference")}
KINDS |= {name: functools.partial(getattr(schedulefree, name), lr=0.01, silent_sgd_phase=False)
          for name in ("RAdamScheduleFree", "RAdamScheduleFreeClosure")}
KINDS |= {name: lambda parameters, name=name: getattr(schedulefree, name)(torch.optim.SGD(parameters, lr=0.01))
          for name in ("ScheduleFreeWrapper", "ScheduleFreeWrapperReference")}
close = functools.partial(torch.testing.assert_close, rtol=0, atol=2e-5)


def set_mode(optimizer, mode):
    getattr(optimizer, mode, lambda: None)()  # the variants with a closure have no modes


def train_step(model, optimizer):
    set_mode(optimizer, "train")
    step(model, optimizer)


def sequences(model, optimizer):
    """x, y and z. It leaves the optimiser in eval mode."""
    set_mode(optimizer, "eval")
    x, z = flat(model.parameters()), flat(optimizer.state[each]["z"] for each in model.parameters())
    return x, BETA * x + (1 - BETA) * z, z


def each_kind(test):
    def run(self):
        for name, kind in KINDS.items():
            with self.subTest(name):
                test(self, kind)

    return run


class ScheduleFreeTest(ExchangeTest):
    def alone(self, kind, steps):
        optimizer = kind((model := network()).parameters())
        for _ in range(steps):
            train_step(model, optimizer)
        return sequences(model, optimizer)

    @each_kind
    def test_a_change_counts_as_part_of_the_last_step_in_either_mode(self, kind):
        for mode in ("train", "eval"):
            optimizer = kind((model := network()).parameters())
            with self.exchanging(5) as sidecar:
                grapevine.join(model, optimizer)
                for number in grapevine.steps(5):
                    sidecar.change = 0.5 * (number == 3)
                    train_step(model, optimizer)
                    if number == 4:
                        set_mode(optimizer, mode)
                        worker().connection.group.poll()
                        worker().replica.sync.return_buffer()  # as when a new worker asks for the weights
            (x, y, z), (own_x, own_y, own_z) = sequences(model, optimizer), self.alone(kind, 5)
            close(y, own_y + 0.5)
            close(sidecar.sent, y)
            close(x - own_x, (z - own_z) / 5)  # the share of the fifth step in the average

    @each_kind
    def test_the_change_by_a_long_exchange_counts_as_part_of_as_many_steps(self, kind):
        optimizer = kind((model := network()).parameters())
        with mock.patch.dict(PLAN, exchange_steps=3), self.exchanging(5) as sidecar:
            grapevine.join(model, optimizer)
            for number in grapevine.steps(5):
                sidecar.change = 0.5 * (number == 3)
                train_step(model, optimizer)
        (x, y, z), (own_x, own_y, own_z) = sequences(model, optimizer), self.alone(kind, 5)
        close(y, own_y + 0.5)
        close(x - own_x, (z - own_z) * 3 / 5)

    @each_kind
    def test_the_final_average_is_that_of_y_and_the_mode_stays(self, kind):
        for mode in ("train", "eval"):
            optimizer = kind((model := network()).parameters())
            with self.exchanging(3) as sidecar:
                grapevine.join(model, optimizer)
                for _ in grapevine.steps(3):
                    train_step(model, optimizer)
                set_mode(optimizer, mode)
                sidecar.change = 0.01
                grapevine.finish()
            (x, y, _), (own_x, own_y, _) = sequences(model, optimizer), self.alone(kind, 3)
            close((x, y), (own_x, own_y + 0.01))
            close(sidecar.sent, y if mode == "train" and hasattr(optimizer, "train") else x)

    @each_kind
    def test_a_new_worker_and_a_checkpoint_get_the_sequences_in_any_two_modes(self, kind):
        for donor_mode, mode, whole in itertools.product(("train", "eval"), ("train", "eval"), (False, True)):
            donor = kind((model := network()).parameters())
            with self.exchanging(3) as first:
                grapevine.join(model, donor)
                for _ in grapevine.steps(3):
                    train_step(model, donor)
                set_mode(donor, donor_mode)
                state = worker().transfer.save(whole)
            self.addCleanup(state.close)
            optimizer = kind((model := network(seed=1)).parameters())
            set_mode(optimizer, mode)
            with self.exchanging(1, **{} if whole else {"donated": state, "replacement": first.sent}):
                grapevine.join(model, optimizer)
                for _ in grapevine.steps(1):
                    if whole:
                        worker().transfer.load(state.map)
            held, wanted = flat(model.parameters()), self.alone(kind, 3)
            close(sequences(model, optimizer), wanted)
            close(held, wanted[mode == "train" and hasattr(optimizer, "train")])

    @each_kind
    def test_weights_that_replace_nan_also_replace_it_in_z(self, kind):
        optimizer = kind((model := network()).parameters())
        with self.exchanging(2) as sidecar:
            grapevine.join(model, optimizer)
            for number in grapevine.steps(2):
                if number == 0:
                    sidecar.replacement = torch.ones(32)
                    train_step(model, optimizer)
                    for each in model.parameters():
                        each.data.fill_(torch.nan)
                        optimizer.state[each]["z"].fill_(torch.nan)
                    worker().connection.group.poll()
        close(sequences(model, optimizer), (torch.ones(32),) * 3)

    def test_the_warm_up_counts_own_steps_as_with_ddp_and_the_rate_is_scaled(self):
        optimizer = schedulefree.AdamWScheduleFree((model := network()).parameters(), lr=1.0, warmup_steps=4)
        group, seen = optimizer.param_groups[0], []

        def make_step(model, optimizer):
            train_step(model, optimizer)
            seen.append((group["scheduled_lr"], group["lr"]))

        self.train(model, optimizer, 5, make_step, members=4, lr_scale="sqrt")
        self.assertEqual(seen, [(rate, 1) for rate in (0.5, 1, 1.5, 2, 2)])

    def test_the_base_of_a_wrapper_is_refused(self):
        wrapper = KINDS["ScheduleFreeWrapper"]((model := network()).parameters())
        with self.assertRaisesRegex(grapevine.Unsupported, "^SGD .* pass the wrapper to join"):
            self.train(model, wrapper.base, 2, lambda *_: train_step(model, wrapper))


if __name__ == "__main__":
    unittest.main(buffer=True)  # one reference implementation prints each change of its mode
