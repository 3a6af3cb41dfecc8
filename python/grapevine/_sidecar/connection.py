"""Dispatches the sidecar's messages, and keeps what they say about the job."""
from __future__ import annotations

import sys
import threading
import warnings
from collections import defaultdict
from collections.abc import Callable
from typing import Any

from torch.utils.module_tracker import ModuleTracker

from .._types import Error, Unsupported
from .activity import Activity
from .group import open_group
from .protocol import Message
from .role import Role

_MOST_WARNING = 1000  # characters


class Uninterrupted:
    """The context of a change to the model or a report, which must not be left half done. It may be nested."""

    def __init__(self) -> None:
        self._depth = 0
        self._deferred: Callable[[], None] | None = None

    @property
    def is_entered(self) -> bool:
        return self._depth > 0

    def call_when_safe(self, action: Callable[[], None]) -> None:
        """For signal handlers: calls it now, or when the context is left without an error."""
        if self._depth:
            self._deferred = action
        else:
            action()

    def __enter__(self) -> None:
        self._depth += 1

    def __exit__(self, error: object, *_: object) -> None:
        self._depth -= 1
        if self._deferred is not None and not self._depth and error is None:
            action, self._deferred = self._deferred, None
            action()


class Connection:
    """Messages are read only inside calls of `group`, on the thread that trains or in its backward pass."""

    def __init__(self) -> None:
        self.uninterrupted = Uninterrupted()
        self.group = open_group(self._receive)
        self.activity = Activity(self.group.ranks)
        self.role = Role(self.activity)
        self.member = 0  # this worker's id, once the job has assigned one
        self.job = ""  # its uid
        self.settings: dict[str, Any] = {}  # what the job sets in place of the script's options; it comes with the id
        self.replicas = 1  # the workers that the job asked for at that time
        self.workers = 1  # that train now
        self.had_peers = False  # at any time since this worker joined
        self.chief_evaluates = False  # or saves, and is not stalled
        self.chief_state = ""  # what the chief has published last
        self._status: Message = {}
        self._handlers: dict[str, list[Callable[[Message], None]]] = defaultdict(list)
        self._thread = 0
        self._asking = threading.RLock()
        self._warned: set[str] = set()
        self._unsent: list[Message] | None = []  # until the job has accepted this worker

    def on(self, kind: str, handler: Callable[[Message], None]) -> None:
        """Handlers of one kind of message run in the order in which they were added."""
        self._handlers[kind].append(handler)

    def _receive(self, message: Message) -> None:
        with self.uninterrupted:
            kind = message["kind"]
            if kind == "went_back":
                raise Error("the job resumes from an earlier checkpoint, but this script has already left its loop")
            if kind == "assigned":
                self.member, self.job = message["member"], message["job"]
                self.role.is_expected = self.member == 1
                self.settings, self.replicas = message.get("settings", {}), message.get("replicas", 1)
            if kind == "activity":
                self.activity.attach(message["file"])
            if kind == "status":
                self._status = message
            if kind == "buffer" and self._unsent is not None:
                unsent, self._unsent = self._unsent, None
                for each in unsent:
                    self.group.send_at_once(each)
            if kind in ("buffer", "next"):
                self.workers = message["members"]
                self.had_peers |= self.workers > 1
            if kind in ("next", "finalize"):
                self.role.receive(message)
                self.chief_state = message.get("chief_state", self.chief_state)
                self.chief_evaluates = message.get("chief_evaluates", False)
            for handler in self._handlers[kind]:
                handler(message)

    def wait_for_id(self) -> int:
        if not self.member:
            self.group.wait_for("assigned")
        return self.member

    def publish(self, state: str) -> None:
        """As the chief: sets `chief_state` in all workers, also in those that join later."""
        self.group.send_at_once({"kind": "publish", "text": state})

    def warn(self, reason: str, text: str) -> None:
        """For what concerns the job's result: it reaches this worker's log, the job's status and its report.

        Each text counts once, and only that of rank 0. docs/reference/compatibility.md lists the reasons.
        """
        if self.log_once(text):
            self._tell({"kind": "warning", "reason": reason, "text": text[:_MOST_WARNING]})

    def log_once(self, text: str) -> bool:
        """A warning for this worker's log only. Returns whether it is new, and this is rank 0."""
        if new := text not in self._warned and self.group.ranks.rank == 0:
            self._warned.add(text)
            try:
                warnings.warn_explicit(text, UserWarning, "grapevine", 0)  # no line of any source has caused it
            except UserWarning:  # the script makes warnings errors, but a guess must not end it
                print(f"grapevine: {text}", file=sys.stderr)
        return new

    def summarize(self, lines: list[str]) -> None:
        """Tells the user what the job does with the script: in this worker's log, the terminal and the report."""
        self._tell({"kind": "summary", "text": "\n".join(line[:_MOST_WARNING] for line in lines)})

    def _tell(self, message: Message) -> None:
        if self._unsent is None:
            self.group.send_at_once(message)
        else:
            self._unsent.append(message)

    def status(self) -> Message:
        """With several ranks it is the one that came with the last batches, since a script may ask on one rank only."""
        if self.group.ranks.size > 1:
            return self._status
        # A backward pass has a thread for each GPU. The thread that trains waits for them.
        if not ModuleTracker().is_bw:
            self.check_thread()
        with self._asking:  # a handler may call the script, as for the state of its objects
            return (self.group.ask_only if self.uninterrupted.is_entered else self.group.ask)({"kind": "status"})

    def check_thread(self) -> None:
        """Rejects all threads but the first that calls this: one could take the answer that another waits for."""
        self._thread = self._thread or threading.get_ident()
        if threading.get_ident() != self._thread:
            raise Unsupported("only the thread that trains may call grapevine; to prepare batches in parallel, use the "
                              "loader's num_workers")
