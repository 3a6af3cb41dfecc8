# labels: slow also_oldest
"""Tests the state that workers copy from each other and that checkpoints hold."""

import collections
import itertools
import json
import math
import mmap
import pathlib
import random
import types
import unittest
import unittest.mock

import numpy
import torch
from torch.nn.utils import prune

from grapevine._data.plan import Draw, Plan
from grapevine._job.chief_carry import ChiefCarry
from grapevine._job.worker import Worker
from grapevine._types import Error, Options
from grapevine._weights.state import decode, encode, load_optimizer, read_state, write_state
from grapevine._weights.tensors import TYPES
from single import Single


def copied(objects, plain=None):
    memory = write_state(objects, plain or {}, Single())
    return read_state(memory.map)


def network():
    torch.manual_seed(3)
    return torch.nn.Sequential(torch.nn.Linear(5, 7), torch.nn.Tanh(), torch.nn.Linear(7, 1))


def step(model, optimizer, scheduler, seed):
    x = torch.randn(8, 5, generator=torch.Generator().manual_seed(seed))
    optimizer.zero_grad()
    model(x).square().mean().backward()
    optimizer.step()
    scheduler.step()


def worker(draws, state=None, batches=100, steps=10):
    """One that is given batches of these epochs, with a schedule of `steps`. `state`: its donor's."""
    model = network()
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.1, total_steps=steps)
    with unittest.mock.patch("grapevine._sidecar.group.Sidecar"), unittest.mock.patch("signal.signal"):
        job = Worker()
    job._count_step = lambda: None
    job.join([model], [optimizer], [scheduler], Options())
    job.batches.set_plan(Plan(batches, 1, batches))
    job.batches.peek = lambda wait: Draw(next(draws), 0, True, [])
    job.replica._sync = types.SimpleNamespace(buffer=types.SimpleNamespace(slots=[]))

    def begin(*_):
        if state:
            job.transfer.load(state.map)
        return ChiefCarry(job.connection, [], bool)

    job.begin = begin
    return job, scheduler


def anything(choose, depth=0):
    """An object as a state_dict may have it."""
    plain = [lambda: None, lambda: choose.random() < 0.5, lambda: choose.randrange(-2**40, 2**40),
             lambda: choose.random(), lambda: math.inf, lambda: "".join(choose.choices("aä\"\\\n🙂", k=3)),
             lambda: torch.randint(0, 100, tuple(choose.choices(range(4), k=choose.randrange(4)))).to(
                 choose.choice(list(TYPES)))]
    nested = [lambda: [anything(choose, depth + 1) for _ in range(choose.randrange(4))],
              lambda: tuple(anything(choose, depth + 1) for _ in range(choose.randrange(4))),
              lambda: {choose.choice([1, 2, "a", "tensor"]): anything(choose, depth + 1) for _ in range(3)},
              lambda: collections.Counter(choose.choices(range(5), k=6))]
    return choose.choice(plain + nested * (depth < 4))()


class StateTest(unittest.TestCase):
    def assert_same(self, found, wanted):
        self.assertIs(type(found), type(wanted))
        if isinstance(wanted, torch.Tensor):
            self.assertEqual(found.dtype, wanted.dtype)
            self.assertTrue(torch.equal(found, wanted))
        elif isinstance(wanted, dict):
            self.assertEqual(found.keys(), wanted.keys())
            for key, value in wanted.items():
                self.assert_same(found[key], value)
        elif isinstance(wanted, (list, tuple)):
            self.assertEqual(len(found), len(wanted))
            for one, value in zip(found, wanted, strict=True):
                self.assert_same(one, value)
        else:
            self.assertEqual(found, wanted)

    def test_what_is_read_is_what_was_written(self):
        choose = random.Random(11)
        torch.manual_seed(11)
        for _ in range(300):
            objects = {"first": anything(choose), "second": anything(choose)}
            self.assert_same(copied(objects)[0], objects)

    def test_the_short_form_has_tensors_inline(self):
        text = json.dumps(encode({"best": torch.tensor([0.5]), "paths": (pathlib.Path("a"), None)}))
        self.assertEqual(text, '{"best": {"tensor": [0.5]}, "paths": ["a", null]}')
        self.assert_same(decode(json.loads(text)), {"best": torch.tensor([0.5]), "paths": ["a", None]})

    def test_numpy_values_are_copied(self):
        found, _ = copied({"array": numpy.arange(3), "number": numpy.float32(0.5)})
        self.assertEqual((found["array"].tolist(), found["number"]), ([0, 1, 2], 0.5))

    def test_the_next_step_is_the_same_to_the_bit_after_a_copy(self):
        for make in (lambda p: torch.optim.AdamW(p, lr=0.01), lambda p: torch.optim.SGD(p, lr=0.01, momentum=0.9)):
            donor, joiner = network(), network()
            optimizers = [make(model.parameters()) for model in (donor, joiner)]
            schedulers = [torch.optim.lr_scheduler.MultiStepLR(optimizer, [2, 4, 4]) for optimizer in optimizers]
            for seed in range(3):
                step(donor, optimizers[0], schedulers[0], seed)
            objects, tensors = copied({"optimizer": optimizers[0].state_dict(), "carry": schedulers[0].state_dict()},
                                      donor.state_dict())
            joiner.load_state_dict(tensors, strict=False)
            optimizers[1].load_state_dict(objects["optimizer"])
            schedulers[1].load_state_dict(objects["carry"])
            for seed in range(3, 6):
                step(donor, optimizers[0], schedulers[0], seed)
                step(joiner, optimizers[1], schedulers[1], seed)
            for one, other in zip(donor.parameters(), joiner.parameters(), strict=True):
                self.assertTrue(torch.equal(one, other))

    def pair(self):
        """A donor that has made a step in its first epoch, and a worker that is to load its state."""
        (donor, scheduler), (joiner, _) = worker(iter([0])), worker(iter([0]))
        next(donor.epochs(10))
        step(*donor.replica.models, *donor.replica.optimizers, scheduler, 0)
        return donor, joiner

    def test_an_enabled_scaler_takes_nothing_from_a_disabled_one(self):
        donor, joiner = self.pair()
        donor.transfer.carry[:] = [torch.amp.GradScaler("cpu", enabled=False)]
        joiner.transfer.carry[:] = [torch.amp.GradScaler("cpu", init_scale=8)]
        joiner.transfer.load(donor.transfer.save(False).map)
        self.assertEqual(joiner.transfer.carry[0].get_scale(), 8)

    def test_a_joiner_with_the_initial_weights_gets_the_rate_but_keeps_its_optimizer_state(self):
        donor, joiner = self.pair()
        (optimizer,) = joiner.replica.optimizers
        rate = optimizer.param_groups[0]["lr"] = torch.tensor(1.0)
        donor.replica.optimizers[0].param_groups[0].update(lr=0.25, k=7)
        joiner.transfer.load(donor.transfer.save(False, untrained=True).map)
        self.assertIs(optimizer.param_groups[0]["lr"], rate)
        self.assertEqual((rate.item(), optimizer.state, optimizer.param_groups[0].get("k")), (0.25, {}, None))

    def test_a_joiner_keeps_its_choice_of_kernels(self):
        donor, joiner = self.pair()
        (optimizer,) = joiner.replica.optimizers
        optimizer.param_groups[0].update(fused=True, foreach=False)
        joiner.transfer.load(donor.transfer.save(False).map)
        next(joiner.epochs(10))  # which takes back the step of the donor's schedule
        self.assertEqual([optimizer.param_groups[0][name] for name in ("fused", "foreach")], [True, False])

    def test_an_optimizer_keeps_the_tensors_that_a_graph_may_have_captured(self):
        rate = torch.tensor(0.5)
        plain, captured = (torch.optim.Adam(network().parameters(), lr=lr) for lr in (0.25, rate))
        for optimizer, gradient in ((plain, 1), (captured, 2)):
            for parameter in optimizer.param_groups[0]["params"]:
                parameter.grad = torch.full_like(parameter, gradient)
            optimizer.step()
        captured.param_groups[0]["capturable"] = True
        before = [tensor for kept in captured.state.values() for tensor in kept.values()]
        load_optimizer(captured, copied({"state": plain.state_dict()})[0]["state"])
        self.assert_same(before, [tensor for kept in plain.state.values() for tensor in kept.values()])
        self.assertEqual([id(tensor) for kept in captured.state.values() for tensor in kept.values()],
                         [id(tensor) for tensor in before])
        self.assertIs(captured.param_groups[0]["lr"], rate)
        self.assertEqual((rate.item(), captured.param_groups[0]["capturable"]), (0.25, True))
        load_optimizer(plain, copied({"state": captured.state_dict()})[0]["state"])
        self.assert_same([plain.param_groups[0][name] for name in ("lr", "capturable")], [0.25, False])

    def test_a_tensor_that_state_dict_makes_may_have_another_length(self):
        """As the text in which bitsandbytes describes a quantised layer. A buffer takes the job's length."""
        donor, joiner = self.pair()
        for job, length in ((donor, 5), (joiner, 6)):
            job.replica.models[0]._register_state_dict_hook(lambda _, state, *__, length=length: state.update(
                quant_state=torch.zeros(length, dtype=torch.uint8)))
        joiner.transfer.load(donor.transfer.save(True).map)
        self.assert_same(*(list(job.replica.models[0].parameters()) for job in (joiner, donor)))
        for job, length in ((donor, 5), (joiner, 6)):
            job.replica.models[0].register_buffer("table", torch.zeros(length))
        joiner.transfer.load(donor.transfer.save(True).map)
        self.assertEqual(len(joiner.replica.models[0].table), 5)

    def test_a_joiner_is_pruned_exactly_where_its_donor_is(self):
        donor, joiner = self.pair()
        layers = [[each for each in job.replica.models[0] if isinstance(each, torch.nn.Linear)]
                  for job in (donor, joiner)]
        prune.l1_unstructured(layers[0][0], "weight", 0.5)
        prune.l1_unstructured(layers[1][1], "weight", 0.5)
        joiner.transfer.load(donor.transfer.save(True).map)
        self.assert_same(*(dict(job.replica.models[0].state_dict()) for job in (joiner, donor)))

    def test_a_mask_stays_if_the_state_has_its_zeros_in_plain_weights(self):
        donor, joiner = self.pair()
        saved, own = (next(each for each in job.replica.models[0] if isinstance(each, torch.nn.Linear))
                      for job in (donor, joiner))
        prune.custom_from_mask(own, "weight", prune.l1_unstructured(saved, "weight", 0.5).weight_mask)
        prune.remove(saved, "weight")
        joiner.transfer.load(donor.transfer.save(True).map)
        self.assertTrue(own.weight_orig.equal(saved.weight) and own.weight_mask.bool().equal(saved.weight != 0))

    def test_sparse_and_complex_tensors_are_copied(self):
        sent = {"sparse": torch.eye(3).to_sparse(1), "complex": torch.randn(2, dtype=torch.complex128)}
        found, _ = copied(sent)
        self.assertTrue(found["sparse"].is_sparse)
        self.assert_same(*([each.to_dense() for each in values.values()] for values in (found, sent)))

    def test_a_joiner_of_another_size_keeps_its_own_schedule(self):
        donor, scheduler = worker(iter(()), batches=5, steps=50)
        for seed in range(3):
            step(*donor.replica.models, *donor.replica.optimizers, scheduler, seed)
        joiner, own = worker(iter([0]), donor.transfer.save(False), batches=20, steps=200)
        rate = own.get_last_lr()[0]
        next(joiner.epochs(10))
        (optimizer,) = joiner.replica.optimizers
        self.assertEqual((own.total_steps, own.last_epoch, optimizer.param_groups[0]["lr"]), (200, 0, rate))
        self.assertEqual(len(optimizer.state), 4)

    def test_a_joiner_of_another_size_lowers_its_own_rate_as_its_donor_has(self):
        donor, _ = worker(iter(()), batches=5)
        donor.transfer.carry, donor.transfer._rates = [], [[0.1]]
        donor.replica.optimizers[0].param_groups[0]["lr"] = 0.05
        joiner, _ = worker(iter([0]), donor.transfer.save(False), batches=20)
        joiner.transfer.carry, joiner.transfer._rates = [], [[0.02]]
        next(joiner.epochs(10))
        self.assertAlmostEqual(joiner.replica.optimizers[0].param_groups[0]["lr"], 0.01)

    def test_a_joiner_has_the_schedule_of_its_epoch(self):
        """Whenever its donor was asked for the state, and however far the job is by then."""
        states, rates = {}, []

        def draws():
            yield from range(5)
            states["between epochs"] = donor.transfer.save(False)
            yield from range(5, 10)

        donor, scheduler = worker(draws())
        for epoch in itertools.islice(donor.epochs(10), 10):
            rates.append(scheduler.get_last_lr())
            if epoch == 4:
                states["within the epoch"] = donor.transfer.save(False)
            donor.replica.optimizers[0].step()
            scheduler.step()
            if epoch == 4:
                states["after the scheduler's step"] = donor.transfer.save(False)
        for when, state in states.items():
            for epoch, batches in itertools.product((4, 5, 8), (100, 25)):
                with self.subTest(when, epoch=epoch, batches=batches):
                    joiner, scheduler = worker(iter([epoch]), state, batches)
                    self.assertEqual(next(joiner.epochs(10)), epoch)
                    self.assertEqual(scheduler.last_epoch, epoch)
                    self.assertAlmostEqual(scheduler.get_last_lr()[0], rates[epoch][0])

    def test_what_no_script_has_written_is_refused(self):
        choose = random.Random(5)
        sound = bytes(write_state({"a": [1, torch.ones(3)]}, {}, Single()).map)
        for _ in range(500):
            data = bytearray(sound)
            for _ in range(choose.randrange(1, 4)):
                data[choose.randrange(len(data))] = choose.randrange(256)
            memory = mmap.mmap(-1, len(data))
            memory[:] = bytes(data)
            try:
                read_state(memory)
            except Error:
                pass

    def test_what_cannot_travel_is_named(self):
        with self.assertWarnsRegex(UserWarning, "ema.model has type object"):
            found, _ = copied({"ema": {"model": object(), "decay": 0.5}})
        self.assertEqual(found, {"ema": {"model": None, "decay": 0.5}})


if __name__ == "__main__":
    unittest.main()
