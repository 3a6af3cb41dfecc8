"""The `carry` objects that only the chief changes, such as one with the best result so far, in the other workers."""
from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any, NamedTuple

import torch

from .._checks import is_scheduler
from .._compat import shards
from .._sidecar.connection import Connection
from .._sidecar.protocol import BUFFER_COPIES, Memory, Message
from .._weights.encoding import bytes_of, unpack
from .._weights.frozen import checksum
from .._weights.state import read_state, write_state
from .._weights.tensors import TYPES
from . import carry as carried


def _fingerprint(carry: Any) -> int:
    """Of this rank's part. It is comparable only within this process."""
    tensors: dict[str, torch.Tensor] = {}
    tree = json.dumps(carried.packed(carry, tensors))
    return hash((tree, *((each.shape, checksum(each)) for each in tensors.values() if shards.is_plain(each))))


def _as_text(carry: Any, room: int) -> str | None:
    """The object's state as JSON. None if its tensors alone need more characters."""
    tensors: dict[str, torch.Tensor] = {}
    tree = carried.packed(carry, tensors)
    size = sum(2 * each.numel() * each.element_size() + 2 * len(name) for name, each in tensors.items())
    if size > room or any(shards.is_sharded(each) or not shards.is_plain(each) for each in tensors.values()):
        return None
    return json.dumps([tree, {name: [TYPES[each.dtype], each.shape, bytes_of(each).hex()]
                              for name, each in tensors.items()}])


class _Inherited(NamedTuple):
    """See `carried.load`."""

    state: Any
    name: str
    tensors: dict[str, torch.Tensor]


def _from_text(name: str, tree: Any, entries: dict[str, list[Any]]) -> _Inherited:
    types = {text: dtype for dtype, text in TYPES.items()}
    tensors = {key: torch.frombuffer(bytearray.fromhex(data), dtype=types[dtype]).view(shape) if data
               else torch.empty(shape, dtype=types[dtype]) for key, (dtype, shape, data) in entries.items()}
    return _Inherited(unpack(tree, tensors), name, tensors)


class Publications:
    """The states that chiefs publish have numbers. These say how new the objects of a worker's state are."""

    def __init__(self) -> None:
        self.small = self.large = 0

    def state_dict(self) -> dict[str, int]:
        return {"small": self.small, "large": self.large}

    def load_state_dict(self, state: dict[str, int]) -> None:
        self.small, self.large = state["small"], state["large"]


class ChiefCarry:
    """A successor loads the chief's state of each object that its own script has not changed.

    Small objects are in what the chief publishes. Of a large one, that only says when it has changed, and each worker
    that has not changed its own then copies it from the chief. A moving average of the weights causes no copy.
    """

    def __init__(self, connection: Connection, carry: list[Any], publications: Publications,
                 has_stepped: Callable[[], bool]) -> None:
        self._connection, self._has, self._has_stepped = connection, publications, has_stepped
        self._carry = carry
        self._objects = {str(at): each for at, each in enumerate(carry) if not is_scheduler(each)}
        self._unchanged: dict[str, int] = {}  # fingerprints, since this worker got the objects or gave up the role
        self._inherited: dict[str, _Inherited] = {}
        self._large: dict[str, int] = {}  # the publication in which each has changed last; 0: in none
        self._published: dict[str, int] = {}  # their fingerprints at that time, if this worker knows them
        self._followed = self._asked = 0  # the last publication that it has got, and whose large objects it asked for
        self._is_copying = False
        connection.on("carry_state", self._supply)
        connection.on("carry", self._receive)

    def note_loaded(self) -> None:
        """A donor's state or a checkpoint, which may be older than what this worker has from the chief."""
        if self._has.small >= self._followed:
            self._inherited = {}
        self.note_not_chief()

    def note_not_chief(self) -> None:
        self._unchanged = {at: _fingerprint(each) for at, each in self._objects.items()}
        self._published = dict(self._unchanged)

    def publish(self, room: int) -> dict[str, Any]:
        """The part of the chief's state that `follow` needs. `room`: in characters."""
        self._has.small = self._has.large = number = max(self._has.small, self._followed) + 1
        room -= len(json.dumps(dict.fromkeys(self._objects, number)))
        texts = {at: text for at, each in self._objects.items() if (text := _as_text(each, room)) is not None}
        small = {}
        for at, text in sorted(texts.items(), key=lambda each: len(each[1])):
            if len(text) <= room:
                small[at], room = json.loads(text), room - len(text)
                self._published.pop(at, None)
        self._large = {at: number if self._has_changed(at) else self._large.get(at, 0)
                       for at in self._objects if at not in small}
        return {"number": number, "carry": small, "large": self._large}

    def _has_changed(self, at: str) -> bool:
        before, self._published[at] = self._published.get(at), _fingerprint(self._objects[at])
        return before != self._published[at]

    def follow(self, state: dict[str, Any]) -> None:
        self._large, self._followed = state["large"], state["number"]
        if state["number"] > self._has.small:
            self._has.small = state["number"]
            self._inherited |= {at: _from_text(carried.name_of(self._objects[at]), *each)
                                for at, each in state["carry"].items()}

    def _is_unchanged(self, at: str) -> bool:
        if at in self._unchanged and _fingerprint(self._objects[at]) != self._unchanged[at]:
            del self._unchanged[at]
        if at not in self._unchanged:
            self._inherited.pop(at, None)
        return at in self._unchanged

    def _outdated(self) -> list[str]:
        """Before its first step, a worker cannot tell which ones its script changes."""
        return [at for at, number in self._large.items()
                if number > self._has.large and self._has_stepped() and self._is_unchanged(at)]

    def fetch(self) -> None:
        """Call it between steps. If a copy fails, it asks again after the next publication."""
        if self._asked != self._followed and not self._is_copying and self._has_stepped():
            self._asked, self._is_copying = self._followed, bool(self._outdated())
            if self._is_copying:
                self._connection.group.send_at_once({"kind": "copy_carry", "number": max(self._large.values())})

    def _supply(self, message: Message) -> None:
        if message["number"] >= BUFFER_COPIES:
            return
        group = self._connection.group
        states = {at: self.state_of(int(at)) for at, number in self._large.items() if number}
        with self._connection.activity.working_on_state():
            memory = write_state({"number": self._has.large, **states}, {}, group)
        group.send({"kind": "carry_state", "number": self._has.large}, [memory.file])
        memory.close()

    def _receive(self, message: Message) -> None:
        if message["number"] >= BUFFER_COPIES:
            return
        self._is_copying = False
        if "file" in message:
            memory = Memory(message["file"])
            memory.close()
            states, tensors = read_state(memory.map)
            if (number := states.pop("number")) > self._has.large:
                self._has.large = number
                self._inherited |= {at: _Inherited(state, at, tensors) for at, state in states.items()
                                    if at in self._large}

    def _find(self, at: str) -> _Inherited | None:
        return self._inherited[at] if at in self._inherited and self._is_unchanged(at) else None

    def state_of(self, at: int) -> Any:
        """Of an object of `carry`, for a state: any worker may supply that."""
        found = self._find(str(at))
        return carried.state_of(self._carry[at]) if found is None else found.state

    def take_over(self) -> None:
        for at in self._outdated():
            self._connection.warn("CarryTooLarge", "the chief was lost before other workers had copied its last change "
                                  f"to the {type(self._objects[at]).__name__} passed to join(), so the job continues "
                                  "with an earlier state of that")
        for at, each in self._objects.items():
            if (found := self._find(at)) is not None:
                carried.load(each, *found)
                self._published.pop(at, None)
        self._inherited, self._has.large = {}, self._has.small
