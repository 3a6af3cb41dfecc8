"""A sidecar that plays a list of messages, for exact tests of a worker in the test's own process."""

import collections
import contextlib
import json
import mmap
import os
import signal
import struct
import tempfile
import unittest
from unittest import mock

import torch
from torch.optim.optimizer import _global_optimizer_post_hooks

from grapevine import _job
from grapevine._compat import undo_patches
from grapevine._sidecar.protocol import MOST_DRAWS, Memory
from grapevine._weights.state import read_state

STOPPED = {"kind": "stopped", "how": "over", "reason": "the job needs no new members"}
_PLAN = {"members": 3, "plan": {"every": 10**6, "wait": 0, "exchange_steps": 0, "lr_scale": "none"}}
# What the chief of a hand-written loop publishes at its start.
CHIEF_STATE = {"epochs": 0, "number": 1, "turn": 0, "takes_turns": False, "carry": {}, "large": {}, "order": None,
               "after": 0, "position": -1, "changes": ""}


def batches(*done, chief=True, state=None):
    """One batch for each number: that which follows when all workers together have done so many.

    A loop asks for a batch at the end of its previous step, so it sees that number there. `state`: an earlier chief's.
    """
    published = {} if state is None else {"chief_state": json.dumps(state)}
    return [{"kind": "next", "done": each, "over": False, "is_chief": chief, **published} for each in done]


def even(steps, world, rank=0, first=0, chief=True):
    """This worker's batches of a job in which `world` workers have even shares."""
    return [{**batches(step * world + rank, chief=chief)[0], "place": step} for step in range(first, steps)]


def end(done, chief=True, finalizes=True):
    """The job ends after so many batches."""
    last = [{"kind": "finalize", "is_chief": chief}, {"kind": "saved"}] if finalizes else [STOPPED]
    return [{"kind": "next", "done": done, "over": True, "is_chief": chief}, *last]


def donate():
    """The state that this process's worker would send to a new one now."""
    return _job.current().transfer.save(with_weights=False)


def _leaves(tree, path=""):
    if isinstance(tree, (dict, list, tuple)):
        for key, value in tree.items() if isinstance(tree, dict) else enumerate(tree):
            yield from _leaves(value, f"{path}/{key}")
    else:
        yield path, tree.tolist() if torch.is_tensor(tree) else tree


def _check_passes_on(state):
    """A worker may be a donor before its first batch. It must then send the objects of the `state` that it has got."""
    got, sent = (read_state(each.map)[0] for each in (state, donate()))
    if any(got[name] != sent[name] for name in ("pace", "parameter_names", "parameter_types", "given")):
        return  # it has converted them
    for objects in (got, sent):
        del objects["rates"], objects["extras"]["settings"]  # these describe the sender's script
    unittest.TestCase().assertDictEqual(dict(_leaves(got)), dict(_leaves(sent)))


class FakeSidecar:
    """Plays its next message whenever the script waits for the job. Nobody else changes the weights."""

    def __init__(self, messages, member, settings=None):
        self.unplayed = collections.deque(messages)
        self.published = []  # the states that the script has sent as the chief
        self.model = self.result = None  # what it has sent at the start and at the end
        self.warnings = []  # their reasons
        self.told = {}  # its summary and the digest of its inputs, by the kind of message
        self.numbers = collections.defaultdict(list)  # by name: each step and value
        self.unfrozen = []  # the selections that it has reported
        self._answers = collections.deque([{"kind": "assigned", "member": member, "job": "uid",
                                            "replicas": 3, "settings": settings or {}}])
        self._job = {"done": 0, "over": False, "is_chief": False}
        self._member, self._buffer = member, None
        self.donated = self.checkpoint = None  # a state from `donate`, with which the worker starts
        self._first_state = None  # the same, until the worker waits for its first batch
        self.left = None  # its message, if it has left the job
        self.after_leaving = []  # the messages that it then gets
        self.supplied = []  # that it has sent: the objects and tensors, or an error
        self.carry = None  # the chief's large objects: what it has sent, or what it gets if it asks
        self.copies = []  # the publications whose large objects it has asked for
        self._activity = None
        self.starts_on_request = False  # a batch that it has drawn starts only when the script asks for that
        self._unstarted = 0
        self.on_wait = lambda: None  # called before a message is played

    def place(self):
        return self._activity[1] % 256

    def end_term(self):
        """The worker loses the role of the chief, of which the script gets no message."""
        self._activity[0] += 1

    def send(self, message, files=()):
        kind = message["kind"]
        if kind == "model":
            self.model, self._buffer = json.loads(mmap.mmap(files[0], 0)[:]), mmap.mmap(files[1], 0)
            memory = Memory.make(4096)
            self._activity = memoryview(memory.map).cast("I")
            self._answers.append({"kind": "activity", "file": memory.file})
            self._first_state = self.donated or self.checkpoint
            if self.checkpoint is not None:
                self._answers.append({"kind": "load", "file": os.dup(self.checkpoint.file)})
        if kind in ("model", "weights"):
            self._answers.append({"kind": "buffer", "add": False, **_PLAN})
            if kind == "model" and self.donated is not None:
                self._answers[-1]["file"] = os.dup(self.donated.file)
        elif kind in ("leave", "ending"):
            self.left = message
            self._answers += [*self.after_leaving, STOPPED]
        elif kind == "state":
            self.supplied.append(read_state(mmap.mmap(files[0], 0)) if files else message["error"])
        elif kind == "warning":
            self.warnings.append(message["reason"])
        elif kind == "carry_state":
            self.carry = os.dup(files[0])
        elif kind == "copy_carry":
            self.copies.append(message["number"])
            self._answers.append({"kind": "carry", "number": message["number"],
                                  **({"file": self.carry} if self.carry else {})})
        elif kind in ("inputs", "summary"):
            self.told[kind] = message["text"]
        elif kind == "unfrozen":
            self.unfrozen.append(message["text"])
        elif kind == "status":
            self._answers.append({"kind": "status", "member": self._member, "members": 3, "progress": 0, "exchanges": 0,
                                  "staleness": 0, "distance": 0})
        elif kind == "publish":
            self.published.append(json.loads(message["text"]))
        elif kind == "numbers":
            self.numbers[message["name"]] += message["points"]
        elif kind == "finalized" or kind == "result" and not self.result:
            self.result = {name: value for name, value in message.items() if name != "kind"}
        elif kind == "next" and message.get("skip"):
            while not self.unplayed[0]["over"]:
                self.unplayed.popleft()
        elif kind == "next" and not message["wait"]:
            self._job["done"] += message["done"] + message["skipped"]
            started = min(self._unstarted, message["start"])
            self._unstarted -= started
            self._answers.append(self._next(started=started * [True]))

    def read(self, seconds):
        if self._answers:
            return self._answers.popleft()
        if seconds is not None:
            return None
        self.on_wait()
        if self._first_state is not None:
            state, self._first_state = self._first_state, None
            _check_passes_on(state)
        message = self.unplayed.popleft()
        if message["kind"] != "next":
            return message
        self._job = dict(message)
        if message["over"]:
            return self._next()
        self._unstarted += self.starts_on_request
        return self._next(drawn=[self._draw()], started=[] if self.starts_on_request else [True])

    def _next(self, **more):
        epochs = self._job["done"] * self.model["batch_size"] / self.model["samples"]
        return {**self._job, "kind": "next", "data_epochs": epochs, **_PLAN, **more}

    def _draw(self):
        size = self.model["batch_size"]
        epoch, first = divmod(self._job.get("position", self._job["done"]) * size, self.model["samples"])
        samples_at = len(self._buffer) - 4 * MOST_DRAWS * size
        struct.pack_into(f"{size}i", self._buffer, samples_at, *range(first, first + size))
        return [epoch, first, size, self._job.get("leased", True), self._job.get("place")]


class SidecarTest(unittest.TestCase):
    """Each test has a folder of its own to work in."""

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(folder.name)

    @contextlib.contextmanager
    def job(self, *messages, member=1, world=1, **settings):
        """Makes this process a worker whose sidecar plays these lists. All of them must be played."""
        sidecar = FakeSidecar([each for some in messages for each in some], member, settings)
        with contextlib.ExitStack() as stack:
            stack.callback(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
            stack.callback(undo_patches)
            stack.enter_context(mock.patch.dict(_global_optimizer_post_hooks))
            stack.enter_context(mock.patch.dict(os.environ, GRAPEVINE_HUB="fake", GRAPEVINE_POD="train-0-0",
                                                GRAPEVINE_WORLD_SIZE=str(world)))
            stack.enter_context(mock.patch.object(_job, "_current", None))
            stack.enter_context(mock.patch("grapevine._sidecar.group.Sidecar", lambda: sidecar))
            self.at_exit = stack.enter_context(mock.patch("grapevine._job.worker.atexit")).register
            self.when_exiting = stack.enter_context(mock.patch("grapevine._job.leaving.atexit")).register
            self.clock = stack.enter_context(mock.patch("grapevine._sidecar.role.time")).monotonic
            self.clock.return_value = 0
            yield sidecar
        self.assertEqual(list(sidecar.unplayed), [])
