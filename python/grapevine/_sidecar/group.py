"""The processes of one member. Rank 0 leads: it has the worker, and passes each of its messages on to the others.

All ranks make the same calls in the same order, and get the same messages at the same point of the script. So each has
the member's whole state, and none waits for the worker while another one waits in a collective of PyTorch. What depends
on a clock or a signal is decided by the leader.

The ranks talk over Unix sockets of their own. A process group of PyTorch cannot pass memory, may not exist yet, and
times out while a member waits for the end of the job.
"""

from __future__ import annotations

import abc
import atexit
import os
import select
import socket
import struct
import sys
import time
import zlib
from collections import deque
from collections.abc import Callable, Sequence
from typing import TypeVar

from .._types import Error, Refused
from . import protocol
from .process import Sidecar, last_error
from .protocol import Memory, Message
from .ranks import Ranks, ranks_of_one_host

_Value = TypeVar("_Value")
_PATIENCE = 60.0  # seconds that a rank waits for another one before it says so
_SAME_CALLS = "all ranks must make the same calls of grapevine, and take the same steps"


class Group(abc.ABC):
    """All ranks call each method at the same point, unless it says otherwise."""

    def __init__(self, ranks: Ranks, receive: Callable[[Message], None]) -> None:
        """`receive` is called with each message of the worker, and with "end": see `ask_to_end`."""
        self.ranks = ranks
        self._receive = receive

    @abc.abstractmethod
    def send(self, message: Message, files: Sequence[int] = ()) -> None:
        """The leader's message goes to the worker once all ranks have come here."""

    @abc.abstractmethod
    def send_at_once(self, message: Message) -> None:
        """The leader's message goes to the worker. The other ranks need not call this."""

    @abc.abstractmethod
    def meet(self, ready: bool = True) -> bool:
        """Waits for all ranks. Returns whether all are ready."""

    @abc.abstractmethod
    def agree(self, value: _Value) -> _Value:
        """The leader's value, which JSON must be able to hold."""

    @abc.abstractmethod
    def share(self, size: int, beginning: bytes = b"") -> Memory:
        """Memory that all ranks map, made with the leader's arguments."""

    @abc.abstractmethod
    def ask_to_end(self) -> None:
        """All ranks soon receive "end". Any rank may call this at any time, even in a signal handler."""

    @abc.abstractmethod
    def _read(self, seconds: float | None) -> Message | None:
        """The next message for `receive`. Waits for it so long at most; None: without a limit."""

    def poll(self) -> None:
        """Receives all messages that have arrived."""
        while self._take(0) is not None:
            pass

    def ask(self, message: Message) -> Message:
        """Sends a message and returns the answer: the next message of the same kind."""
        self.send(message)
        return self.wait_for(message["kind"])

    def wait_for(self, kind: str) -> Message:
        """Waits for a message of this kind, and returns it after `receive` has handled it."""
        while True:
            message = self._take(None)
            if message is not None and message["kind"] == kind:
                return message

    def wait_briefly_for(self, kind: str, seconds: float) -> None:
        """Receives messages until one of this kind has come, or the time has passed."""
        end = time.monotonic() + seconds
        while (message := self._take(max(0.0, end - time.monotonic()))) is not None and message["kind"] != kind:
            pass

    def _take(self, seconds: float | None) -> Message | None:
        message = self._read(seconds)
        if message is None:
            return None
        if message["kind"] != "stopped":
            self._receive(message)
            return message
        if message["how"] == "refused":
            raise Refused(message["reason"])
        if message["how"] == "failed":
            raise Error(message["reason"])
        raise SystemExit(0)  # the job is over, or needs this member no more


def open_group(receive: Callable[[Message], None]) -> Group:
    ranks = ranks_of_one_host()
    return _Leader(ranks, receive) if ranks.rank == 0 else _Follower(ranks, receive)


def _address() -> str:
    """In Linux's abstract namespace, so it needs no folder that can be written."""
    pod = "/".join(os.environ.get(f"GRAPEVINE_{name}", "") for name in ("HUB", "NAMESPACE", "POD", "POD_UID"))
    return f"\0grapevine-{os.getuid()}-{zlib.crc32(pod.encode()):08x}"


def _new_socket() -> socket.socket:
    return _not_for_children(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))


def _not_for_children(end: socket.socket) -> socket.socket:
    """A forked process, such as a loader's, would keep it open after this one has died."""
    os.register_at_fork(after_in_child=end.close)
    return end


def _is_of_this_user(end: socket.socket) -> bool:
    """Any user of the host can reach an abstract address."""
    _, user, _ = struct.unpack("iII", end.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("iII")))
    return bool(user == os.geteuid())


def _say_who_is_late(who: str) -> None:
    print(f"grapevine: {who} is {_PATIENCE:.0f} s late; {_SAME_CALLS}", file=sys.stderr, flush=True)


def _await(end: socket.socket, who: str) -> None:
    poller = select.poll()
    poller.register(end, select.POLLIN)
    if not poller.poll(_PATIENCE * 1000):
        _say_who_is_late(who)


class _Leader(Group):
    def __init__(self, ranks: Ranks, receive: Callable[[Message], None]) -> None:
        super().__init__(ranks, receive)
        self._arrived: dict[socket.socket, deque[Message]] = {}  # by follower: where it has come, and this one not yet
        self._ends = False
        self._sidecar = Sidecar()
        self._poller = select.poll()
        if ranks.size == 1:
            return
        self._poller.register(self._sidecar.fileno(), select.POLLIN)
        self._listener = _new_socket()
        try:
            self._listener.bind(_address())
        except OSError as error:
            raise Error("another process of this worker has rank 0 too: a worker runs one script") from error
        self._listener.listen(ranks.size)
        self._woken, self._wake = os.pipe()
        self._poller.register(self._woken, select.POLLIN)

    def _followers(self) -> dict[socket.socket, deque[Message]]:
        """Accepts them only when they are needed: a script may let rank 0 make its loader first."""
        while len(self._arrived) < self.ranks.size - 1:
            _await(self._listener, "another rank")
            follower, _ = self._listener.accept()
            if not _is_of_this_user(follower):
                follower.close()
                continue
            self._arrived[_not_for_children(follower)] = deque()
            self._poller.register(follower, select.POLLIN)
        return self._arrived

    def _hear(self, follower: socket.socket) -> None:
        try:
            message = protocol.read(follower)
        except EOFError:
            raise Error("another rank of this member was killed or has exited; the pod's log says which") from None
        assert message is not None
        if message["kind"] == "raised":
            raise Error(f"rank {message['rank']} has failed: {message['error']}")
        if message["kind"] == "end":
            self._ends = True
        else:
            self._arrived[follower].append(message)

    def _collect(self, kind: str) -> list[Message]:
        """Waits until all followers have come to a message of this kind."""
        found = []
        for follower, arrived in self._followers().items():
            while not arrived:
                _await(follower, "another rank")
                self._hear(follower)
            found.append(arrived.popleft())
            if found[-1]["kind"] != kind:
                raise Error(f"rank 0 is at {kind!r}, and another rank at {found[-1]['kind']!r}; {_SAME_CALLS}")
        return found

    def _tell(self, message: Message, files: Sequence[int] = ()) -> None:
        for follower in self._followers():
            protocol.send(follower, message, files)

    def send(self, message: Message, files: Sequence[int] = ()) -> None:
        self._collect(message["kind"])
        self._sidecar.send(message, files)

    def send_at_once(self, message: Message) -> None:
        self._sidecar.send(message)

    def meet(self, ready: bool = True) -> bool:
        others = self._collect("meet")
        return self.agree(ready and all(each["ready"] for each in others))

    def agree(self, value: _Value) -> _Value:
        self._tell({"kind": "agreed", "value": value})
        return value

    def share(self, size: int, beginning: bytes = b"") -> Memory:
        memory = Memory.make(size, beginning)
        self._tell({"kind": "agreed"}, [memory.file])
        return memory

    def ask_to_end(self) -> None:
        os.write(self._wake, b".")

    def _read(self, seconds: float | None) -> Message | None:
        if self.ranks.size == 1:
            return self._sidecar.read(seconds)
        followers = self._followers()
        ready = dict(self._poller.poll(0 if self._ends else seconds and 1000 * seconds))
        for follower in followers:
            if follower.fileno() in ready:
                self._hear(follower)
        if self._woken in ready:
            os.read(self._woken, 1)
            self._ends = True
        message: Message | None = {"kind": "end"} if self._ends else self._sidecar.read(0)
        self._ends = False
        if message is not None:
            self._tell(message, [message["file"]] if "file" in message else [])
        elif seconds is not None:
            self._tell({"kind": "nothing"})
        return message


class _Follower(Group):
    def __init__(self, ranks: Ranks, receive: Callable[[Message], None]) -> None:
        super().__init__(ranks, receive)
        self._leader = _new_socket()
        late = time.monotonic() + _PATIENCE
        while self._leader.connect_ex(_address()) != 0:
            time.sleep(0.02)
            if time.monotonic() > late:
                late = float("inf")
                _say_who_is_late("rank 0")
        if not _is_of_this_user(self._leader):
            raise Error("a process of another user poses as rank 0")
        atexit.register(self._tell_error)

    def _tell_error(self) -> None:
        if error := last_error():
            protocol.send(self._leader, {"kind": "raised", "rank": self.ranks.rank, "error": error})

    def _hear(self, agreed: bool) -> Message:
        try:
            message = protocol.read(self._leader)
        except EOFError:
            raise Error("rank 0 of this member has ended") from None
        assert message is not None
        if (message["kind"] == "agreed") != agreed:
            raise Error(f"rank {self.ranks.rank} is at another point of the script than rank 0; {_SAME_CALLS}")
        return message

    def send(self, message: Message, files: Sequence[int] = ()) -> None:
        protocol.send(self._leader, {"kind": message["kind"]})

    def send_at_once(self, message: Message) -> None:
        pass

    def meet(self, ready: bool = True) -> bool:
        protocol.send(self._leader, {"kind": "meet", "ready": ready})
        return self.agree(ready)

    def agree(self, value: _Value) -> _Value:
        agreed: _Value = self._hear(agreed=True)["value"]
        return agreed

    def share(self, size: int, beginning: bytes = b"") -> Memory:
        return Memory(self._hear(agreed=True)["file"])

    def ask_to_end(self) -> None:
        protocol.send(self._leader, {"kind": "end"})

    def _read(self, seconds: float | None) -> Message | None:
        message = self._hear(agreed=False)
        return None if message["kind"] == "nothing" else message
