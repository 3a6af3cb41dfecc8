"""Tests the state that members copy from each other and that checkpoints hold, and how loops follow the job."""

import collections
import itertools
import math
import mmap
import random
import signal
import types
import unittest
import unittest.mock

import torch

from grapevine import Error, _box, _gossip, _loop, _schedules, _state
from single import Single


def copied(objects, plain=None):
    memory = _state.write(objects, plain or {}, Single())
    return _state.read(memory.map)


def network():
    torch.manual_seed(3)
    return torch.nn.Sequential(torch.nn.Linear(5, 7), torch.nn.Tanh(), torch.nn.Linear(7, 1))


def step(model, optimizer, scheduler, seed):
    x = torch.randn(8, 5, generator=torch.Generator().manual_seed(seed))
    optimizer.zero_grad()
    model(x).square().mean().backward()
    optimizer.step()
    scheduler.step()


def member(draws, state=None, batches=100, steps=10):
    """One that is given batches of these data epochs, with a schedule of `steps`. `state`: its donor's."""
    model = network()
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.1, total_steps=steps)
    with unittest.mock.patch.object(_gossip, "Member"):
        job = _gossip.Gossip()
    job.member = types.SimpleNamespace(
        models=[model], optimizers=[optimizer], averaged=set(), data_epoch=0, began=False, in_pass=False, weights=None,
        order=None, group=Single(), plan=types.SimpleNamespace(batches=batches, dataset=0),
        begin=lambda _: state and job._load(state.map), peek=lambda wait: types.SimpleNamespace(data_epoch=next(draws)))
    job._carry, job._rates = [scheduler], [[0.1]]
    return job, scheduler


def anything(choose, depth=0):
    """An object as a state_dict may have it."""
    plain = [lambda: None, lambda: choose.random() < 0.5, lambda: choose.randrange(-2**40, 2**40),
             lambda: choose.random(), lambda: math.inf, lambda: "".join(choose.choices("aä\"\\\n🙂", k=3)),
             lambda: torch.randint(0, 100, tuple(choose.choices(range(4), k=choose.randrange(4)))).to(
                 choose.choice(list(_box.TYPES)))]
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
        self.addCleanup(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
        (donor, scheduler), (joiner, _) = member(iter([0])), member(iter([0]))
        next(donor.epochs(10))
        step(*donor.member.models, *donor.member.optimizers, scheduler, 0)
        return donor, joiner

    def test_an_enabled_scaler_takes_nothing_from_a_disabled_one(self):
        donor, joiner = self.pair()
        donor._carry = [torch.amp.GradScaler("cpu", enabled=False)]
        joiner._carry = [torch.amp.GradScaler("cpu", init_scale=8)]
        joiner._load(donor._save(False).map)
        self.assertEqual(joiner._carry[0].get_scale(), 8)

    def test_a_joiner_keeps_its_choice_of_kernels(self):
        donor, joiner = self.pair()
        (optimizer,) = joiner.member.optimizers
        optimizer.param_groups[0].update(fused=True, foreach=False)
        joiner._load(donor._save(False).map)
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
        _state.load_optimizer(captured, copied({"state": plain.state_dict()})[0]["state"])
        self.assert_same(before, [tensor for kept in plain.state.values() for tensor in kept.values()])
        self.assertEqual([id(tensor) for kept in captured.state.values() for tensor in kept.values()],
                         [id(tensor) for tensor in before])
        self.assertIs(captured.param_groups[0]["lr"], rate)
        self.assertEqual((rate.item(), captured.param_groups[0]["capturable"]), (0.25, True))
        _state.load_optimizer(plain, copied({"state": captured.state_dict()})[0]["state"])
        self.assert_same([plain.param_groups[0][name] for name in ("lr", "capturable")], [0.25, False])

    def test_a_tensor_that_state_dict_makes_may_have_another_length(self):
        """As the text in which bitsandbytes describes a quantised layer. A buffer may not."""
        donor, joiner = self.pair()
        for job, length in ((donor, 5), (joiner, 6)):
            job.member.models[0]._register_state_dict_hook(lambda _, state, *__, length=length: state.update(
                quant_state=torch.zeros(length, dtype=torch.uint8)))
        joiner._load(donor._save(True).map)
        self.assert_same(*(list(job.member.models[0].parameters()) for job in (joiner, donor)))
        for job, length in ((donor, 5), (joiner, 6)):
            job.member.models[0].register_buffer("table", torch.zeros(length))
        with self.assertRaisesRegex(RuntimeError, "must match the size"):
            joiner._load(donor._save(True).map)

    def test_a_loss_is_kept_when_its_memory_is_reused(self):
        job, _ = self.pair()
        loss = torch.ones((), requires_grad=True) * 2
        job.log({"loss": loss})
        loss.data.zero_()
        self.assertEqual((job.member.loss.item(), job.member.loss.requires_grad), (2, False))

    def test_a_joiner_of_another_size_keeps_its_own_schedule(self):
        self.addCleanup(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
        donor, scheduler = member(iter(()), batches=5, steps=50)
        for seed in range(3):
            step(*donor.member.models, *donor.member.optimizers, scheduler, seed)
        joiner, own = member(iter([0]), donor._save(False), batches=20, steps=200)
        rate = own.get_last_lr()[0]
        next(joiner.epochs(10))
        (optimizer,) = joiner.member.optimizers
        self.assertEqual((own.total_steps, own.last_epoch, optimizer.param_groups[0]["lr"]), (200, 0, rate))
        self.assertEqual(len(optimizer.state), 4)

    def test_a_joiner_of_another_size_lowers_its_own_rate_as_its_donor_has(self):
        self.addCleanup(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
        donor, _ = member(iter(()), batches=5)
        donor._carry, donor.member.optimizers[0].param_groups[0]["lr"] = [], 0.05
        joiner, _ = member(iter([0]), donor._save(False), batches=20)
        joiner._carry, joiner._rates = [], [[0.02]]
        next(joiner.epochs(10))
        self.assertAlmostEqual(joiner.member.optimizers[0].param_groups[0]["lr"], 0.01)

    def test_a_joiner_has_the_schedule_of_its_epoch(self):
        """Whenever its donor was asked for the state, and however far the job is by then."""
        self.addCleanup(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
        states, rates = {}, []

        def draws():
            yield from range(5)
            states["between epochs"] = donor._save(False)
            yield from range(5, 10)

        donor, scheduler = member(draws())
        for epoch in itertools.islice(donor.epochs(10), 10):
            rates.append(scheduler.get_last_lr())
            if epoch == 4:
                states["within the epoch"] = donor._save(False)
            donor.member.optimizers[0].step()
            scheduler.step()
            if epoch == 4:
                states["after the scheduler's step"] = donor._save(False)
        for when, state in states.items():
            for epoch, batches in itertools.product((4, 5, 8), (100, 25)):
                with self.subTest(when, epoch=epoch, batches=batches):
                    joiner, scheduler = member(iter([epoch]), state, batches)
                    self.assertEqual(next(joiner.epochs(10)), epoch)
                    self.assertEqual(scheduler.last_epoch, epoch)
                    self.assertAlmostEqual(scheduler.get_last_lr()[0], rates[epoch][0])

    def test_a_schedule_follows_the_job(self):
        class Warmup(torch.optim.lr_scheduler.ExponentialLR):
            """Stops counting after 3 steps, as some do that hand over to another schedule."""

            def step(self, *_):
                if self.last_epoch < 3:
                    super().step()

        optimizer = torch.optim.SGD(network().parameters(), lr=1.0)
        for scheduler, end in ((torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.5), 5), (Warmup(optimizer, 1), 3)):
            step = _schedules.hold(scheduler)
            scheduler.step()  # the loop's own
            self.assertEqual(scheduler.last_epoch, 0)
            _schedules.follow(scheduler, 5, step)
            self.assertEqual(scheduler.last_epoch, end)
            _schedules.release(scheduler)
            scheduler.last_epoch = 0
            scheduler.step()
            self.assertEqual(scheduler.last_epoch, 1)

    def test_a_loop_sees_its_last_step_only_at_the_end(self):
        """Although the job's step is an estimate, and this member may be faster than others."""
        loop = object.__new__(_loop.Loop)
        loop.steps = _loop.Steps(batches=10, accumulated=2, total=13)
        loop._member = types.SimpleNamespace(data_epoch=0, over=False, batches_made=lambda: 4)
        self.assertEqual([loop.step(own) for own in (1, 3, 5)], [2, 3, 4])
        self.assertEqual(loop.step(1, ends_epoch=True), 5)
        loop._member.batches_made = lambda: 26
        loop._member.data_epoch = 2
        self.assertEqual(loop.step(11), 12)
        loop._member.data_epoch, loop._member.over = 1, True  # others have made the last epoch
        self.assertEqual(loop.step(10, ends_epoch=True), 13)

    def test_what_no_script_has_written_is_refused(self):
        choose = random.Random(5)
        sound = bytes(_state.write({"a": [1, torch.ones(3)]}, {}, Single()).map)
        for _ in range(500):
            data = bytearray(sound)
            for _ in range(choose.randrange(1, 4)):
                data[choose.randrange(len(data))] = choose.randrange(256)
            memory = mmap.mmap(-1, len(data))
            memory[:] = bytes(data)
            try:
                _state.read(memory)
            except Error:
                pass

    def test_what_cannot_travel_is_named(self):
        with self.assertWarnsRegex(UserWarning, "ema.model is a object"):
            found, _ = copied({"ema": {"model": object(), "decay": 0.5}})
        self.assertEqual(found, {"ema": {"model": None, "decay": 0.5}})


if __name__ == "__main__":
    unittest.main()
