# labels: also_oldest
"""Tests that the objects which a script passes to `join` come back equal, or are refused."""

import argparse
import collections
import dataclasses
import datetime
import decimal
import enum
import fractions
import json
import pathlib
import random
import sys
import types
import typing
import unittest
import uuid
from unittest import mock

import numpy
import torch
from torch.optim import lr_scheduler

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end
from grapevine import _job
from grapevine._weights.encoding import pack, unpack
from grapevine._weights.state import read_file, read_state, tensors_of_objects, write_state
from single import Single


class Phase(enum.IntEnum):
    WARM = 1


class Pair(typing.NamedTuple):
    step: int
    value: object


@dataclasses.dataclass(frozen=True, slots=True)
class Record:
    value: object


class Access(enum.Flag):
    READ = 1
    WRITE = 2


class Lenient(enum.Enum):
    ONE = 1

    @classmethod
    def _missing_(cls, value):
        raise AssertionError("it ran")


@dataclasses.dataclass
class Plain:
    value: object = None
    checked = property(fset=Lenient._missing_)


class Holder:
    def __init__(self, value=None):
        self.value = value

    def state_dict(self):
        return dict(vars(self))

    def load_state_dict(self, state):
        vars(self).update(state)


KEYS = [None, True, 1, "1", 2**80, 0.5, "a.b", b"\0\xff", 1 - 2j, range(1, 9, 2), (1, "a"), frozenset({1, "a"}),
        pathlib.Path("runs/best.pt"), pathlib.PurePosixPath("/a"), decimal.Decimal("0.10"), fractions.Fraction(1, 3),
        uuid.UUID(int=7), datetime.datetime(2020, 1, 2, 3, 4, 5, 6, datetime.UTC), datetime.date(2020, 1, 2),
        datetime.timedelta(-1, 2, 3), Phase.WARM, torch.bfloat16, torch.device("cpu"), torch.Size([2, 3]),
        Access.READ | Access.WRITE, Lenient.ONE]
VALUES = [*KEYS, bytearray(b"ab"), numpy.float32(0.1), numpy.float64(0.1), numpy.bool_(True), numpy.str_("a"),
          numpy.array(3), numpy.arange(6).reshape(2, 3).T, numpy.arange(3)[::-1], numpy.array(["a", "bc"]),
          numpy.zeros((0, 2)), numpy.array([1j]), numpy.random.default_rng(1).bit_generator.state, torch.arange(3),
          torch.tensor(0.1, dtype=torch.float64)]


def anything(choose, depth=0):
    def some():
        return [anything(choose, depth + 1) for _ in range(choose.randrange(4))]

    def pairs():
        return list(zip(choose.sample(KEYS, 3), some(), strict=False))

    if depth == 3 or choose.random() < 0.3:
        return choose.choice(VALUES)
    return choose.choice([
        some, lambda: tuple(some()), lambda: set(choose.sample(KEYS, 3)), lambda: dict(pairs()),
        lambda: collections.deque(some(), choose.choice([None, 2, 5])), lambda: collections.OrderedDict(pairs()),
        lambda: collections.defaultdict(choose.choice([None, list, float]), pairs()), lambda: Pair(1, some()),
        lambda: Record(some()), lambda: argparse.Namespace(a=some()), lambda: types.SimpleNamespace(a=some())])()


def described(value):
    """Equal only for equal values of the same types."""
    if isinstance(value, (torch.Tensor, numpy.ndarray)):
        parts = value.dtype, value.shape, value.tolist()
    elif isinstance(value, dict):
        parts = getattr(value, "default_factory", None), [list(map(described, each)) for each in value.items()]
    elif isinstance(value, (list, tuple, collections.deque)):
        parts = getattr(value, "maxlen", None), list(map(described, value))
    elif isinstance(value, (argparse.Namespace, types.SimpleNamespace, Record)):
        parts = described(value.value if isinstance(value, Record) else vars(value))
    else:
        parts = value
    return type(value), parts


def copied(value):
    return read_state(write_state({"value": value}, {}, Single()).map)[0]["value"]


class EncodingTest(unittest.TestCase):
    def test_values_come_back_equal_and_with_their_types(self):
        choose = random.Random(3)
        for value in [*VALUES, {1: torch.ones(1), "1": torch.zeros(1)}, *(anything(choose) for _ in range(300))]:
            self.assertEqual(described(copied(value)), described(value))

    def test_the_state_of_a_module_keeps_the_versions_of_its_layers(self):
        state = torch.nn.BatchNorm1d(1).state_dict()
        self.assertEqual(copied(state)._metadata, state._metadata)

    def test_a_long_history_is_not_in_the_header(self):
        value = {"losses": [each / 7 for each in range(100_000)], "best": torch.ones(2)}
        data = write_state({"value": value}, {"weight": torch.ones(1)}, Single()).map
        self.assertLess(int.from_bytes(data[:8], "little"), 1000)
        self.assertEqual(described(read_state(data)[0]["value"]), described(value))
        metadata, tensors = read_file(data)
        self.assertEqual(tensors.keys() - tensors_of_objects(metadata), {"weight"})

    def test_a_state_can_neither_import_a_module_nor_call_a_function(self):
        for module, name in (("this", "s"), ("builtins", "print"), ("builtins", "list"), (__name__, "Holder")):
            with self.assertRaisesRegex(ValueError, "has no enum, named tuple or dataclass"):
                unpack({"instance": [module, name, []]}, {})
        self.assertNotIn("this", sys.modules)
        self.assertRaises(ValueError, unpack, {"dtype": "load"}, {})
        self.assertRaises(ValueError, unpack, {"numpy": ["O", [1], {"bytes": "AAAAAAAAAAA="}]}, {})

    def test_a_class_with_a_method_that_would_run_is_neither_written_nor_read(self):
        for method in ("__call__", "__del__", "__setstate__", "__deepcopy__", "__reduce__", "__reduce_ex__",
                       "__getstate__", "__getattr__", "__setattr__", "__hash__", "__new__"):
            for base, parts in ((Plain, {"dict": []}), (Pair, [1, 2])):
                parent = type("Parent", (base,), {method: lambda *_: None})
                kind, refused = type("Active", (parent,), {"__module__": __name__}), []
                with self.subTest(method, base=base), mock.patch.dict(globals(), Active=kind):
                    self.assertRaises(ValueError, unpack, {"instance": [__name__, "Active", parts]}, {})
                    value = (object if base is Plain else tuple).__new__(kind)
                    pack(value, "value", {}, lambda name, _: refused.append(name))  # noqa: B023
                    self.assertEqual(refused, ["value"])

    def test_a_state_can_neither_set_special_attributes_nor_run_a_property(self):
        special = {"dict": [["__deepcopy__", 1]]}
        for tree in ({"namespace": special}, {"arguments": special}, {"ordered": [[], special]},
                     {"instance": [__name__, "Plain", special]}, {"instance": [__name__, "Lenient", 2]},
                     {"instance": [__name__, "Plain", {"dict": [["checked", 1]]}]}):
            with self.subTest(tree):
                self.assertRaises(ValueError, unpack, tree, {})

    def test_a_changed_text_is_read_or_refused(self):
        choose = random.Random(5)
        sound = write_state({"value": VALUES}, {}, Single()).map
        for _ in range(500):
            data = bytearray(sound)
            data[choose.randrange(8, int.from_bytes(data[:8], "little"))] = choose.choice(b"019az-.,[]")
            try:
                read_state(data)
            except grapevine.Error:
                pass

    def test_the_forms_of_earlier_releases_are_read(self):
        tree = json.loads('{"dict": [["a", {"tuple": [1, null]}], [2, {"counter": [[3, 4]]}]]}')
        self.assertEqual(described(unpack(tree, {})), described({"a": (1, None), 2: collections.Counter({3: 4})}))


class JobTest(SidecarTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters(), lr=1)

    def train(self, carry, steps, after_step, checkpoint=None):
        with self.job(batches(*steps), end(steps[-1] + 1)[:1]) as sidecar:
            sidecar.checkpoint = checkpoint
            grapevine.join(self.model, self.optimizer, carry)
            for step in grapevine.steps(9):
                self.optimizer.step()
                after_step(step)
            return donate()

    def test_a_resumed_script_has_its_objects_as_they_were(self):
        def make():
            return Holder([collections.deque(maxlen=2), {3, 7}, pathlib.Path("best.pt")])

        first, second = make(), make()
        saved = self.train(first, [0, 1, 2], first.value[0].append)
        self.train(second, [3], lambda step: second.value[0].append(step), saved)
        self.assertEqual(second.value, [collections.deque([2, 3]), {3, 7}, pathlib.Path("best.pt")])

    def test_so_has_it_the_extra_state_of_a_module(self):
        class Counting(torch.nn.Linear):
            seen = frozenset()

            def get_extra_state(self):
                return {"seen": self.seen}

            def set_extra_state(self, state):
                self.seen = state["seen"]

        state = None
        for step in range(2):
            with self.job(batches(step), end(4)[:1]) as sidecar:
                sidecar.checkpoint = state
                grapevine.join(model := Counting(1, 1), torch.optim.SGD(model.parameters()))
                for _ in grapevine.steps(4):
                    model.seen |= {step}
                    state = _job.current().transfer.save(with_weights=True)
        self.assertEqual(model.seen, {0, 1})

    def test_an_object_may_ask_for_the_status_while_a_checkpoint_is_made(self):
        class Asks(Holder):
            def state_dict(self):
                return {"value": grapevine.status().step}

        def send(message, files=()):
            if message["kind"] == "next" and not message["wait"]:  # the sidecar asks before it answers
                sidecar._answers.append({"kind": "state", "whole": True})
            type(sidecar).send(sidecar, message, files)

        with self.job(batches(0, 1, 2), end(3)[:1]) as sidecar:
            sidecar.send = send
            grapevine.join(self.model, self.optimizer, Asks())
            for _ in grapevine.steps(3):
                self.optimizer.step()
        self.assertEqual({objects["carry"][0]["value"] for objects, _ in sidecar.supplied}, {0, 1, 2})

    def test_join_refuses_what_would_not_come_back(self):
        class Local(typing.NamedTuple):
            step: int

        for value in (object(), print, Local(1), collections.defaultdict(lambda: 0), type("Config", (dict,), {})(),
                      numpy.array([None]), types.SimpleNamespace(__deepcopy__=1)):
            with self.subTest(value), self.job(), self.assertRaisesRegex(
                    grapevine.Unsupported, rf"Holder.state_dict\(\).value.0, .* type {type(value).__name__},"):
                grapevine.join(self.model, self.optimizer, Holder([value]))

    def test_such_a_value_that_comes_later_is_never_saved_as_another(self):
        holder = Holder([])
        with self.assertRaisesRegex(grapevine.Unsupported, "type object"):
            self.train(holder, [0], lambda _: holder.value.append(object()))

    def test_a_scheduler_keeps_its_functions_and_the_schedulers_inside_it(self):
        class WarmUp(lr_scheduler.LRScheduler):
            def __init__(self, optimizer):
                self.ramp, self.after = lambda step: (step + 1) / 2, lr_scheduler.ExponentialLR(optimizer, 0.5)
                super().__init__(optimizer)

            def get_lr(self):
                self.after.last_epoch = self.last_epoch
                return [self.ramp(self.last_epoch)]

        first = WarmUp(self.optimizer)
        saved = self.train(first, [0, 1], lambda _: first.step())
        self.setUp()
        second, found = WarmUp(self.optimizer), []
        self.train(second, [2], lambda _: (found.append(second.after.last_epoch), second.step()), saved)
        self.assertEqual((found, second.get_last_lr()), ([2], [2]))


if __name__ == "__main__":
    unittest.main()
