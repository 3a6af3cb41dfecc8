"""The ranks of one worker. Rank 0 leads: it starts the sidecar, and forwards each of its messages to the other ranks.

All ranks make the same calls in the same order, and get the same messages at the same point of the script. So each has
the worker's whole state, and none waits for the sidecar while another one waits in a collective of PyTorch. The leader
decides everything that depends on a clock or a signal.

The ranks use their own Unix sockets. A process group of PyTorch cannot pass memory, may not exist yet, and times out
while a worker waits for the end of the job.
"""
from __future__ import annotations

import abc
import atexit
import contextlib
import os
import select
import socket
import sys
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import cast

from .._types import Error, Refused
from . import protocol
from .process import Sidecar, last_error
from .protocol import Memory, Message, close_in_children, is_of_this_user, pod_address, readable
from .ranks import Ranks, ranks_of_one_node

_WARN_SECONDS = 60.0  # that a rank waits for another one before it warns
_EXIT_SECONDS = 5.0  # that a rank waits for the others when it exits
_EXIT_STATUSES = {"over": 0, "interrupted": 130, "removed": 143}  # see HowStopped in worker/assembly/work.cc
_SAME_CALLS = "all ranks must make the same grapevine calls and take the same steps"


class Group(abc.ABC):
    """All ranks call each method at the same point, unless it says otherwise."""

    def __init__(self, ranks: Ranks, receive: Callable[[Message], None]) -> None:
        """`receive` is called with each message of the sidecar, and with "end": see `ask_to_end`."""
        self.ranks = ranks
        self._receive = receive
        self._stopped: Message | None = None  # the sidecar's last message
        self._unhandled: deque[Message] = deque()  # that have come before an answer: see `ask_only`

    @abc.abstractmethod
    def send_at_once(self, message: Message, files: Sequence[int] = ()) -> None:
        """Sends the leader's message to the sidecar. The other ranks need not call this."""

    @abc.abstractmethod
    def ask_to_end(self) -> None:
        """All ranks soon receive "end". Any rank may call this at any time, even in a signal handler."""

    @abc.abstractmethod
    def gather_at_exit(self, needs_all: bool) -> bool:
        """Each rank calls it when its process exits, wherever the others are. Returns whether it goes on.

        With `needs_all`, all ranks go on if all come soon. Otherwise the leader goes on as the only rank.
        """

    @abc.abstractmethod
    def _gather(self, message: Message) -> list[Message]:
        """The leader waits for a message of this kind from each other rank, and gets those. The others get none."""

    @abc.abstractmethod
    def _broadcast(self, message: Message, files: Sequence[int] = ()) -> Message:
        """Returns the leader's message."""

    @abc.abstractmethod
    def _read(self, seconds: float | None) -> Message | None:
        """The next message for `receive`, or None after that time. With None it waits without a limit."""

    def send(self, message: Message, files: Sequence[int] = ()) -> None:
        """Sends the leader's message to the sidecar once all ranks have come here."""
        self._gather({"kind": message["kind"]})
        self.send_at_once(message, files)

    def meet(self, ready: bool = True) -> bool:
        """A barrier. Returns whether all ranks are ready."""
        others = self._gather({"kind": "meet", "ready": ready})
        return self.agree(ready and all(each["ready"] for each in others))

    def agree[Value](self, value: Value) -> Value:
        """Returns the leader's value, which must be JSON-serialisable."""
        return cast(Value, self._broadcast({"kind": "agreed", "value": value})["value"])

    def gather[Value](self, value: Value) -> list[Value]:
        """Returns the values of all ranks, in their order. They must be JSON-serialisable."""
        own = {"kind": "gather", "rank": self.ranks.rank, "value": value}
        return self.agree([each["value"] for each in sorted([own, *self._gather(own)], key=lambda each: each["rank"])])

    def share(self, size: int, beginning: bytes = b"", is_state: bool = False) -> Memory:
        """Memory that all ranks map, made with the leader's arguments."""
        if self.ranks.rank > 0:
            return Memory(self._broadcast({"kind": "agreed"})["file"])
        memory = Memory.make(size, beginning, is_state)
        self._broadcast({"kind": "agreed"}, [memory.file])
        return memory

    def poll(self) -> None:
        """Receives all messages that have arrived."""
        while self._take(0) is not None:
            pass

    def ask(self, message: Message, answer: str = "") -> Message:
        """Sends a message and returns the next one of the kind `answer`, by default of the same kind."""
        self.send(message)
        return self.wait_for(answer or message["kind"])

    def ask_only(self, message: Message) -> Message:
        """Like `ask`, for a call from within a handler. All other messages wait until that has returned."""
        self.send(message)
        while (found := self._stopped or self._read(None)) is None or found["kind"] not in (message["kind"], "stopped"):
            self._unhandled += [found] if found is not None else []
        return self._handle(found)

    def wait_for(self, kind: str) -> Message:
        """Waits for a message of this kind, and returns it after `receive` has handled it."""
        while True:
            if (message := self._take(None)) is not None and message["kind"] == kind:
                return message

    def wait_briefly_for(self, kind: str, seconds: float) -> None:
        """Receives messages until one of this kind has come, or the time has passed."""
        end = time.monotonic() + seconds
        while (message := self._take(max(0.0, end - time.monotonic()))) is not None and message["kind"] != kind:
            pass

    @property
    def is_stopped(self) -> bool:
        return self._stopped is not None

    def wait_until_stopped(self) -> None:
        """Receives messages until the sidecar's last one."""
        while self._stopped is None:
            if (message := self._next(None)) is not None and message["kind"] == "stopped":
                self._stopped = message
            elif message is not None:
                self._receive(message)

    def _next(self, seconds: float | None) -> Message | None:
        return self._stopped or (self._unhandled.popleft() if self._unhandled else self._read(seconds))

    def _take(self, seconds: float | None) -> Message | None:
        return None if (message := self._next(seconds)) is None else self._handle(message)

    def _handle(self, message: Message) -> Message:
        if message["kind"] != "stopped":
            self._receive(message)
            return message
        self._stopped = message
        if message["how"] == "refused":
            raise Refused(message["reason"])
        if message["how"] == "failed":
            raise Error(message["reason"])
        raise SystemExit(_EXIT_STATUSES[message["how"]])


def open_group(receive: Callable[[Message], None]) -> Group:
    ranks = ranks_of_one_node()
    return _Leader(ranks, receive) if ranks.rank == 0 else _Follower(ranks, receive)


def _warn_of_wait(who: str) -> None:
    print(f"grapevine: waited {_WARN_SECONDS:.0f} s for {who}; {_SAME_CALLS}", file=sys.stderr, flush=True)


def _wait_for_follower(end: socket.socket) -> None:
    if not readable(end, _WARN_SECONDS):
        _warn_of_wait("another rank")


class _Leader(Group):
    def __init__(self, ranks: Ranks, receive: Callable[[Message], None]) -> None:
        super().__init__(ranks, receive)
        self._arrived: dict[socket.socket, deque[Message]] = {}  # by follower: its messages that wait for `_gather`
        self._exiting: set[socket.socket] = set()  # the followers that wait in `gather_at_exit`
        self._ends = False
        self._sidecar = Sidecar()
        self._poller = select.poll()
        if ranks.size == 1:
            return
        self._poller.register(self._sidecar.fileno(), select.POLLIN)
        self._listener = close_in_children(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
        try:
            self._listener.bind(pod_address("ranks"))
        except OSError as error:
            raise Error("another process of this worker also has rank 0; a worker must run only one script") from error
        self._listener.listen(ranks.size)
        self._woken, self._wake = os.pipe()
        self._poller.register(self._woken, select.POLLIN)

    def _followers(self) -> dict[socket.socket, deque[Message]]:
        """Accepts them only when they are needed: a script may let rank 0 make its loader first."""
        while len(self._arrived) < self.ranks.size - 1:
            _wait_for_follower(self._listener)
            follower, _ = self._listener.accept()
            if not is_of_this_user(follower):
                follower.close()
                continue
            self._arrived[close_in_children(follower)] = deque()
            self._poller.register(follower, select.POLLIN)
        return self._arrived

    def _read_follower(self, follower: socket.socket) -> None:
        message = protocol.read(follower, lambda: Error("another rank was killed or has exited; see the pod's log"))
        if message["kind"] == "exiting":
            self._exiting.add(follower)
        if message["kind"] in ("raised", "exiting"):
            raise Error(f"rank {message['rank']} has failed: {message['error']}")
        if message["kind"] == "end":
            self._ends = True
        else:
            self._arrived[follower].append(message)

    def _gather(self, message: Message) -> list[Message]:
        found = []
        for follower, arrived in self._followers().items():
            while not arrived:
                _wait_for_follower(follower)
                self._read_follower(follower)
            found.append(other := arrived.popleft())
            if other["kind"] != message["kind"]:
                raise Error(f"rank 0 is at {message['kind']!r}, but another rank at {other['kind']!r}; {_SAME_CALLS}")
        return found

    def _broadcast(self, message: Message, files: Sequence[int] = ()) -> Message:
        for follower in self._followers():
            protocol.send(follower, message, files)
        return message

    def send_at_once(self, message: Message, files: Sequence[int] = ()) -> None:
        self._sidecar.send(message, files)

    def ask_to_end(self) -> None:
        os.write(self._wake, b".")

    def gather_at_exit(self, needs_all: bool) -> bool:
        if not needs_all:
            self.ranks, self._arrived = Ranks(), {}
        end = time.monotonic() + _EXIT_SECONDS
        for follower, arrived in self._arrived.items():
            with contextlib.suppress(Error):
                while follower not in self._exiting and readable(follower, max(0.0, end - time.monotonic())):
                    self._read_follower(follower)
            if follower not in self._exiting:
                return False
            arrived.clear()
        self._broadcast({"kind": "exiting"})
        return True

    def _read(self, seconds: float | None) -> Message | None:
        if self.ranks.size == 1:
            return self._sidecar.read(seconds)
        followers = self._followers()
        ready = dict(self._poller.poll(0 if self._ends else seconds and 1000 * seconds))
        for follower in followers:
            if follower.fileno() in ready:
                self._read_follower(follower)
        if self._woken in ready:
            os.read(self._woken, 1)
            self._ends = True
        message: Message | None = {"kind": "end"} if self._ends else self._sidecar.read(0)
        self._ends = False
        if message is not None:
            self._broadcast(message, [message["file"]] if "file" in message else [])
        elif seconds is not None:
            self._broadcast({"kind": "nothing"})
        return message


class _Follower(Group):
    def __init__(self, ranks: Ranks, receive: Callable[[Message], None]) -> None:
        super().__init__(ranks, receive)
        self._leader = close_in_children(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
        late = time.monotonic() + _WARN_SECONDS
        while self._leader.connect_ex(pod_address("ranks")) != 0:
            time.sleep(0.02)
            if time.monotonic() > late:
                late = float("inf")
                _warn_of_wait("rank 0")
        if not is_of_this_user(self._leader):
            raise Error("the socket of rank 0 belongs to another user")
        atexit.register(self._report_error)

    def _report_error(self) -> None:
        if error := last_error():
            protocol.send(self._leader, {"kind": "raised", "rank": self.ranks.rank, "error": error})

    def _read_leader(self, agreed: bool) -> Message:
        message = protocol.read(self._leader, lambda: Error("rank 0 of this worker has exited"))
        if (message["kind"] == "agreed") != agreed:
            raise Error(f"rank {self.ranks.rank} is at a different point of the script than rank 0; {_SAME_CALLS}")
        return message

    def _gather(self, message: Message) -> list[Message]:
        protocol.send(self._leader, message)
        return []

    def _broadcast(self, message: Message, files: Sequence[int] = ()) -> Message:
        return self._read_leader(agreed=True)

    def send_at_once(self, message: Message, files: Sequence[int] = ()) -> None:
        pass

    def ask_to_end(self) -> None:
        protocol.send(self._leader, {"kind": "end"})

    def gather_at_exit(self, needs_all: bool) -> bool:
        if not needs_all:
            return False
        error = last_error() or "its script has ended"
        protocol.send(self._leader, {"kind": "exiting", "rank": self.ranks.rank, "error": error})
        atexit.unregister(self._report_error)
        end = time.monotonic() + _EXIT_SECONDS
        with contextlib.suppress(Error):
            while readable(self._leader, max(0.0, end - time.monotonic())):
                if protocol.read(self._leader, Error)["kind"] == "exiting":
                    return True
        return False

    def _read(self, seconds: float | None) -> Message | None:
        message = self._read_leader(agreed=False)
        return None if message["kind"] == "nothing" else message
