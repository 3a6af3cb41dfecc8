# labels: slow each_change
"""Tests the outer step: its arithmetic, that exchanges leave the mean alone, and what joiners get of it."""

import random
import unittest
import unittest.mock

import torch

import grapevine
from grapevine._standalone import Standalone
from grapevine._types import Options
from grapevine._weights.state import read_state, write_state
from grapevine._weights.steps import OuterStep
from grapevine._weights.tensors import slots
from single import Single

RULE = grapevine.Nesterov(lr=0.7, momentum=0.9)
EVERY = 5


def network():
    torch.manual_seed(3)
    return torch.nn.Sequential(torch.nn.Linear(4, 3), torch.nn.BatchNorm1d(3), torch.nn.Linear(3, 2)).double()


def outer_of(model, rule=RULE):
    return OuterStep(rule, EVERY, slots([model]))


def learn(model, generator, rate=0.1):
    """A step that does not depend on the weights."""
    with torch.no_grad():
        for each in model.parameters():
            each.add_(rate * torch.randn(each.shape, generator=generator, dtype=each.dtype))


class DiLoCo:
    """As its paper has it: PyTorch's own optimiser steps from the last weights by what was learned since."""

    def __init__(self, model):
        self.weights = [torch.nn.Parameter(each.detach().clone()) for each in model.parameters()]
        self.optimizer = torch.optim.SGD(self.weights, lr=RULE.lr, momentum=RULE.momentum, nesterov=True)

    def step(self, learned):
        for weights, now in zip(self.weights, learned, strict=True):
            weights.grad = weights.detach() - now.detach()
        self.optimizer.step()


class StepTest(unittest.TestCase):
    def assert_close(self, found, wanted):
        for one, other in zip(found, wanted, strict=True):
            torch.testing.assert_close(one.detach(), other.detach(), rtol=0, atol=1e-12)

    def test_one_member_steps_as_diloco(self):
        model, generator = network(), torch.Generator().manual_seed(1)
        outer, plain = outer_of(model), DiLoCo(model)
        statistics = model[1].running_mean.clone()
        for _ in range(4):
            learned = []
            for _ in range(EVERY):
                learn(model, generator)
                learned = [each.detach().clone() for each in model.parameters()]
                outer.note_step()
            plain.step(learned)
            self.assert_close(model.parameters(), plain.weights)
        self.assertTrue(model[1].running_mean.equal(statistics))

    def test_the_mean_of_workers_steps_as_diloco_whoever_exchanges_when(self):
        models = [network() for _ in range(5)]
        outers, plain = [outer_of(model) for model in models], DiLoCo(models[0])
        generators = [torch.Generator().manual_seed(member) for member in range(5)]
        choose = random.Random(7)
        for _ in range(6):
            before = [each.detach().clone() for each in plain.weights]
            progress = [torch.zeros_like(each) for each in before]
            for _ in range(EVERY):
                for model, outer, generator in zip(models, outers, generators, strict=True):
                    old = [each.detach().clone() for each in model.parameters()]
                    learn(model, generator)
                    for total, now, was in zip(progress, model.parameters(), old, strict=True):
                        total += (now.detach() - was) / len(models)
                    outer.note_step()
                one, other = choose.sample(range(5), 2)
                half = [(b - a).detach() / 2
                        for a, b in zip(models[one].parameters(), models[other].parameters(), strict=True)]
                for member, sign in ((one, 1), (other, -1)):
                    changes = [sign * each for each in half]
                    with torch.no_grad():
                        for weights, anchor, change in zip(models[member].parameters(), outers[member].anchors,
                                                           changes, strict=True):
                            weights += change
                            anchor += change
            plain.step([was + learned for was, learned in zip(before, progress, strict=True)])
            mean = [torch.stack(each).mean(0) for each in zip(*(model.parameters() for model in models), strict=True)]
            self.assert_close(mean, plain.weights)

    def test_a_copy_has_the_momentum_and_no_progress(self):
        donor, joiner = network(), network()
        outers, generator = [outer_of(donor), outer_of(joiner)], torch.Generator().manual_seed(1)
        for _ in range(EVERY + 2):
            learn(donor, generator)
            outers[0].note_step()
        objects, _ = read_state(write_state({"outer": outers[0].state_dict()}, {}, Single()).map)
        outers[1].load_state_dict(objects["outer"])
        self.assert_close(outers[1].state_dict()["momentum"].values(), outers[0].state_dict()["momentum"].values())
        joiner.load_state_dict(donor.state_dict())
        outers[1].restart()
        momentum = [each.clone() for each in outers[1].state_dict()["momentum"].values()]
        for _ in range(EVERY):
            outers[1].note_step()
        self.assert_close(joiner.parameters(), [was + RULE.lr * RULE.momentum**2 * moves for was, moves in
                                                zip(donor.parameters(), momentum, strict=True)])

    def test_a_state_of_a_member_without_outer_steps_has_no_momentum(self):
        model, generator = network(), torch.Generator().manual_seed(1)
        outer = outer_of(model)
        for _ in range(EVERY):
            learn(model, generator)
            outer.note_step()
        outer.load_state_dict(None)
        self.assertFalse(any(each.any() for each in outer.state_dict()["momentum"].values()))

    def test_weights_that_were_not_finite_leave_no_trace(self):
        model = network()
        sound = {name: value.clone() for name, value in model.state_dict().items()}
        outer = outer_of(model)
        torch.nn.init.constant_(model[0].weight, torch.nan)
        for _ in range(EVERY):
            outer.note_step()
        model.load_state_dict(sound)
        outer.restart()
        for _ in range(EVERY):
            outer.note_step()
        self.assert_close(model.state_dict().values(), sound.values())


class StandaloneTest(unittest.TestCase):
    def test_a_script_alone_takes_outer_steps_too(self):
        for every in (None, 10):
            model = torch.nn.Linear(1, 1, bias=False)
            torch.nn.init.zeros_(model.weight)
            optimizer = torch.optim.SGD(model.parameters(), lr=1)
            job = Standalone()
            job.join([model], [optimizer], [], Options(every, outer=grapevine.Nesterov(lr=0.5, momentum=0.5)))
            job.loader([0], 1)
            steps = every or 50
            for _ in job.epochs(1):
                for _ in range(2 * steps):
                    model.weight.grad = -torch.ones(1, 1)
                    optimizer.step()
            job.finish(None)
            self.assertAlmostEqual(model.weight.item(), steps * (0.5 * 1.5 + 0.5 * (1 + 0.5 * 1.5)), places=4)

    def test_a_replayed_step_counts_and_its_capture_does_not(self):
        model = torch.nn.Linear(1, 1, bias=False)
        torch.nn.init.zeros_(model.weight)
        optimizer = torch.optim.SGD(model.parameters(), lr=1)
        with unittest.mock.patch("grapevine._job._current", Standalone()):
            grapevine.join(model, optimizer, every=2, outer=grapevine.Nesterov(lr=0.5, momentum=0))
            grapevine.loader([0])
            for _ in grapevine.epochs(1):
                with unittest.mock.patch("grapevine._standalone.is_capturing", return_value=True):
                    optimizer.step()
                for _ in range(2):
                    model.weight.data += 1
                    grapevine.stepped()
            grapevine.finish()
        self.assertEqual(model.weight.item(), 1)


if __name__ == "__main__":
    unittest.main()
