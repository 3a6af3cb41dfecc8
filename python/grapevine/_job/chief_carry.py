"""What only the chief changes in the `carry` objects, such as the best result so far, in the other workers."""
from __future__ import annotations

import copy
import json
from collections.abc import Callable, Collection
from typing import Any, NamedTuple

import torch

from .._checks import is_scheduler
from .._compat import shards
from .._sidecar.connection import Connection
from .._sidecar.protocol import BUFFER_COPIES, Memory, Message
from .._weights.encoding import bytes_of, pack, unpack
from .._weights.frozen import checksum
from .._weights.health import tensors_in
from .._weights.state import read_state, write_state
from .._weights.tensors import TYPES
from . import carry as carried
from .decisions import Publication

_ALL = ""  # as the key of an entry: the whole state
_MOST_NUMBERS = 1000  # characters, for the entries of all large objects


def _fingerprint(value: Any) -> int:
    """Of this rank's part. It is comparable only within this process."""
    tensors: dict[str, torch.Tensor] = {}
    tree = json.dumps(pack(value, "", tensors, lambda *_: None))
    return hash((tree, *((each.shape, checksum(each)) for each in tensors.values() if shards.is_plain(each))))


def _fingerprints(state: Any) -> dict[str, int]:
    """Of each entry of a dict. Any other state is one entry."""
    return {str(key): _fingerprint(each) for key, each in (state if isinstance(state, dict) else {_ALL: state}).items()}


def _differing(before: dict[str, int], now: dict[str, int]) -> set[str]:
    return {key for key in now.keys() | before.keys() if now.get(key) != before.get(key)}


class _Changes:
    """Finds the entries of an object's state that this worker's script changes."""

    def __init__(self, carry: Any) -> None:
        self._carry = carry
        self.known: set[str] = set()
        self.last = _fingerprints(carried.state_of(carry))

    def find(self) -> set[str]:
        before, self.last = self.last, _fingerprints(carried.state_of(self._carry))
        self.known |= _differing(before, self.last)
        return self.known

    def note_load(self) -> None:
        self.last = _fingerprints(carried.state_of(self._carry))

    def others(self, keys: Collection[str]) -> set[str]:
        """Those of these entries that it has not changed. It reads the state only if that can change the answer."""
        def left() -> set[str]:
            return {key for key in keys if key not in self.known and not (key == _ALL and self.known)}

        if left():
            self.find()
        return left()


def _as_tree(carry: Any, room: int) -> list[Any] | None:
    """The object's state for JSON. None if its tensors alone need more characters."""
    tensors: dict[str, torch.Tensor] = {}
    tree = carried.packed(carry, tensors)
    size = sum(2 * each.numel() * each.element_size() + 2 * len(name) for name, each in tensors.items())
    if size > room or any(shards.is_sharded(each) or not shards.is_plain(each) for each in tensors.values()):
        return None
    return [tree, {name: [TYPES[each.dtype], each.shape, bytes_of(each).hex()] for name, each in tensors.items()}]


class _Inherited(NamedTuple):
    """See `carried.load`."""

    state: Any
    name: str
    tensors: dict[str, torch.Tensor]
    changed: Collection[str]  # the entries that chiefs have changed


def _from_tree(name: str, changed: set[str], tree: Any, entries: dict[str, list[Any]]) -> _Inherited:
    types = {text: dtype for dtype, text in TYPES.items()}
    tensors = {key: torch.frombuffer(bytearray.fromhex(data), dtype=types[dtype]).view(shape) if data
               else torch.empty(shape, dtype=types[dtype]) for key, (dtype, shape, data) in entries.items()}
    return _Inherited(unpack(tree, tensors), name, tensors, changed)


class Publications:
    """The states that chiefs publish have numbers. These say how new the objects of a worker's state are."""

    def __init__(self) -> None:
        self.small = self.large = 0

    def state_dict(self) -> dict[str, int]:
        return {"small": self.small, "large": self.large}

    def load_state_dict(self, state: dict[str, int]) -> None:
        self.small, self.large = state["small"], state["large"]


class ChiefCarry:
    """A worker takes the chief's value of each entry of a state that the chief's script changes and its own does not.

    It does so once it has got as far as the chief was, since its script may be about to make the same change. A
    successor of the chief, and a checkpoint, get the values at once.

    Small objects are in what the chief publishes. Of a large one, that only says when each entry has changed, and a
    worker that needs any of them copies the object from the chief. A moving average of the weights causes no copy. A
    large object with many changed entries, such as a module, counts as one entry.
    """

    def __init__(self, connection: Connection, carry: list[Any], has_stepped: Callable[[], bool]) -> None:
        self._connection, self._has_stepped = connection, has_stepped
        self.publications = self._has = Publications()
        self._objects = {str(at): each for at, each in enumerate(carry)}
        self._own = {at: _Changes(each) for at, each in self._objects.items()}  # since it got them or gave up the role
        self._of_chiefs: dict[str, list[str]] = {}  # the entries that they have changed
        self._inherited: dict[str, _Inherited] = {}  # the newest states, until they are loaded
        self._large: dict[str, dict[str, int]] = {}  # the publication in which each of their entries has changed last
        self._published: dict[str, dict[str, int]] = {}  # their fingerprints at that time, if this worker knows them
        self._followed = self._asked = 0  # the last publication that it has got, and whose large objects it asked for
        self._reached = 0  # the last one that it has got as far as
        self._adopts: dict[str, _Inherited] = {}  # its small objects, until this worker has made a step
        self._loaded = 0, -1.0  # the publication that was in the last state that it has loaded, and its position
        self._is_copying = False
        connection.on("carry_state", self._supply)
        connection.on("carry", self._receive)

    def note_loaded(self, position: float) -> None:
        """A donor's state or a checkpoint, which may be older than what this worker has from the chief."""
        if self._has.small >= self._followed:
            self._inherited = {}
        self._loaded, self._adopts = (self._has.small, position), {}
        self.note_not_chief()

    def note_not_chief(self) -> None:
        self._own = {at: _Changes(each) for at, each in self._objects.items()}
        self._published = {at: each.last for at, each in self._own.items()}

    def publish(self, room: int) -> dict[str, Any]:
        """The part of the chief's state that `follow` needs. `room`: in characters."""
        self._has.small = self._has.large = number = max(self._has.small, self._followed) + 1
        room -= _MOST_NUMBERS + len(json.dumps(dict.fromkeys(self._objects, {_ALL: number})))
        changed = {at: sorted({*self._of_chiefs.get(at, ()), *own.find()}) for at, own in self._own.items()}
        texts = {at: json.dumps([changed[at], tree])
                 for at, each in self._objects.items() if (tree := _as_tree(each, room)) is not None}
        small = {}
        for at, text in sorted(texts.items(), key=lambda each: (is_scheduler(self._objects[each[0]]), len(each[1]))):
            if len(text) <= room:
                small[at], room = json.loads(text), room - len(text)
                self._published.pop(at, None)
        large = [at for at, each in self._objects.items() if at not in small and not is_scheduler(each)]
        self._large = {at: self._numbers_of(at, number, _MOST_NUMBERS // len(large)) for at in large}
        return {"number": number, "carry": small, "large": self._large}

    def _numbers_of(self, at: str, number: int, room: int) -> dict[str, int]:
        before, self._published[at] = self._published.get(at, {}), self._own[at].last
        numbers = self._large.get(at, {}) | dict.fromkeys(sorted(_differing(before, self._published[at])), number)
        return {_ALL: max(numbers.values())} if _ALL in numbers or len(json.dumps(numbers)) > room else numbers

    def _small(self, state: Publication) -> dict[str, _Inherited]:
        return {at: _from_tree(carried.name_of(self._objects[at]), set(changed), *tree)
                for at, (changed, tree) in state["carry"].items() if changed}

    def follow(self, state: Publication) -> None:
        self._large, self._followed = state["large"], state["number"]
        self._of_chiefs = {at: changed for at, (changed, _) in state["carry"].items()}
        if state["number"] > self._has.small:
            self._has.small = state["number"]
            # A scheduler's state belongs to the optimiser's rates, so it waits until those follow.
            self._inherited |= {at: each for at, each in self._small(state).items()
                                if not is_scheduler(self._objects[at])}

    def adopt(self, reached: list[Publication]) -> None:
        """Call it between steps, with the publications that this worker has got as far as since the last call."""
        for state in reached:
            if "number" in state and state["number"] > self._loaded[0] and state["after"] >= self._loaded[1]:
                self._reached, self._adopts = state["number"], self._small(state)
        while self._adopts and self._has_stepped():
            self._load(*self._adopts.popitem())
        for at in self._large.keys() & self._inherited.keys() if self._has.large <= self._reached else ():
            self._load(at, self._inherited.pop(at))

    def _outdated(self) -> list[str]:
        """Before its first step, a worker cannot tell which ones its script changes."""
        return [at for at, numbers in self._large.items() if self._has_stepped()
                and self._own[at].others([key for key, number in numbers.items() if number > self._has.large])]

    def fetch(self) -> None:
        """Call it between steps. If a copy fails, it asks again after the next publication."""
        if self._asked != self._followed and not self._is_copying and self._has_stepped():
            self._asked, self._is_copying = self._followed, bool(self._outdated())
            if self._is_copying:
                newest = max(number for each in self._large.values() for number in each.values())
                self._connection.group.send_at_once({"kind": "copy_carry", "number": newest})

    def _supply(self, message: Message) -> None:
        if message["number"] >= BUFFER_COPIES:
            return
        group = self._connection.group
        states = {at: [self.state_of(int(at)), list(numbers)] for at, numbers in self._large.items() if numbers}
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
                self._inherited |= {at: _Inherited(state, f"{at}.0", tensors, changed)
                                    for at, (state, changed) in states.items() if at in self._large}

    def _merged(self, at: str, of_chief: _Inherited | None) -> _Inherited | None:
        """The state that this worker's object should have. None if it has that already."""
        if of_chief is None or not (keys := self._own[at].others(of_chief.changed)):
            return None
        own = carried.state_of(self._objects[at])
        if _ALL in keys or not (isinstance(own, dict) and isinstance(of_chief.state, dict)):
            return of_chief
        if keys.isdisjoint(_differing(self._own[at].last, _fingerprints(of_chief.state))):
            return None
        state = copy.copy(own)
        for key in [each for each in own if str(each) in keys and each not in of_chief.state]:
            del state[key]
        state.update({key: each for key, each in of_chief.state.items() if str(key) in keys})
        return of_chief._replace(state=state, tensors=tensors_in(state, of_chief.name))

    def _load(self, at: str, of_chief: _Inherited) -> None:
        if (found := self._merged(at, of_chief)) is not None:
            carried.load(self._objects[at], found.state, found.name, found.tensors)
            self._own[at].note_load()
            self._published.pop(at, None)

    def state_of(self, at: int) -> Any:
        """Of an object of `carry`, for a state: any worker may supply that."""
        found = self._merged(str(at), self._inherited.get(str(at)))
        return carried.state_of(self._objects[str(at)]) if found is None else found.state

    def take_over(self) -> None:
        for at in self._outdated():
            self._connection.warn("CarryTooLarge", "the chief was lost before other workers had copied its last change "
                                  f"to the {type(self._objects[at]).__name__} passed to join(), so the job continues "
                                  "with an earlier state of that")
        for at, each in self._inherited.items():
            self._load(at, each)
        self._loaded = self._followed - 1, self._loaded[1]  # an earlier publication has older values
        self._inherited, self._has.large = {}, self._has.small
