"""A member of a job, as each of its processes has it: what the script's calls do while it gossips."""

from __future__ import annotations

import contextlib
import math
import mmap
import os
import random
import sys
import threading
import time
import zlib
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch.nn.modules.batchnorm import _BatchNorm
from torch.optim.optimizer import register_optimizer_step_post_hook

from .._data.order import Order
from .._data.plan import Draw, Plan
from .._data.samplers import needs_equal_batches
from .._errors import Error, Unsupported
from .._options import Options, check, check_finish, check_first_epoch, check_first_join
from .._sidecar.group import open_group
from .._sidecar.memory import Memory, text
from .._sidecar.protocol import Message
from .._sidecar.ranks import ranks
from .._weights import shards as _shards
from .._weights.buffer import MOST_DRAWS, Box
from .._weights.sync import ExchangePlan, Weights
from .cuda_graphs import UnreportedSteps, is_capturing
from .rates import ScaledRates, rate_factor

# Asks for so many batches at once that they take about this long: an answer takes up to half a millisecond while
# PyTorch keeps all cores busy.
_ASK_SECONDS = 0.04
_LOSS_SECONDS = 1.0  # between two reports of the loss
_FIRST_STEPS = 3  # of each optimiser, after which its state and the activations have had their memory together


def normalisations(model: torch.nn.Module) -> list[_BatchNorm]:
    """The layers whose running statistics are used."""
    return [each for each in model.modules() if isinstance(each, _BatchNorm) and each.track_running_stats]


def batches_tracked(layer: _BatchNorm) -> int:
    return int(layer.num_batches_tracked) if layer.num_batches_tracked is not None else 0


class Member:
    def __init__(self, save: Callable[[bool], Memory], load: Callable[[mmap.mmap], None]) -> None:
        """`save` writes the script's state, with or without the weights that members average; `load` reads it back."""
        self.models: list[torch.nn.Module] = []
        self.optimizers: list[torch.optim.Optimizer] = []
        self.averaged: set[str] = set()  # names of tensors
        self.plan: Plan | None = None
        self.generator: torch.Generator | None = None  # by which the script's own loader shuffles
        self.order: Order | None = None  # of the script's own batches
        self.options = Options()
        self.weights: Weights | None = None  # once it has begun
        self.loss: Any = None  # a number or a tensor
        self._loss_told_at = -math.inf
        self._told_steps = self._steps = 0
        self._save, self._load = save, load
        self.group = open_group(self._receive)
        self._thread = 0

        # What the job has told.
        self.id = 0  # 0: not yet
        self.job = ""  # its uid
        self.members = 1
        self._job_lr_scale = ""  # overrides that of the options
        self._data_epochs = 0.0  # done by all members together
        self._since_told = 0  # batches that this member has made
        self.speaks = False  # for the job: evaluates, saves and logs
        self.said = ""  # by the speaker
        self._inherited_turn = -1  # the data epoch whose turn the speaker has from a lost member
        self.over = False
        self._status: Message = {}

        # Where the script is.
        self.began = False
        self.data_epoch = 0
        self.trains = False  # in an epoch whose batches are not all made yet
        self.in_pass = False  # the script is in its loop over them
        self.finished = False
        self.handed_in = False  # the job's result
        self._busy = False  # the model may have half of a change
        self._ends = False  # as soon as it is whole
        self._leaves = False  # it is ending

        # Its batches: drawn, prepared, started, delivered, done.
        self.opened = -1  # the last data epoch whose first batch was this member's
        self._drawn: deque[Draw] = deque()
        self._prepared: deque[Draw] = deque()
        self._may_start: deque[bool] = deque()
        self._delivered = 0  # since the last step
        self.taken = 0  # in all
        self._done = 0  # not reported yet

    # --- setting up ---

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], options: Options) -> None:
        check_first_join(bool(self.models))
        check(options)
        _shards.check_supported(models, optimizers)
        _shards.reshard(_shards.fsdp_modules(models))
        self.models, self.optimizers, self.options = models, optimizers, options
        self._trained = {id(each) for model in models for each in model.parameters()}
        self._unreported = UnreportedSteps(optimizers)
        register_optimizer_step_post_hook(self._on_any_step)
        for optimizer in optimizers:
            ScaledRates(optimizer, lambda: rate_factor(self._job_lr_scale or options.lr_scale, self.members))
            optimizer.register_step_post_hook(self._on_step)

    def _on_any_step(self, optimizer: torch.optim.Optimizer, *_: object) -> None:
        if optimizer not in self.optimizers and any(id(each) in self._trained for group in optimizer.param_groups
                                                    for each in group["params"]):
            raise Unsupported("join() did not get this optimizer of the model, so other members would not learn of its "
                              "steps: make all optimizers before join() and pass them in a list; to change a learning "
                              "rate, set it in param_groups")

    def begin(self, data_epochs: int) -> None:
        """Tells the job what is trained here, and waits until this process is a member with the job's weights."""
        check_first_epoch(self.began, bool(self.models), self.plan is not None)
        assert self.plan is not None
        if strays := sum(each.requires_grad and id(each) not in self._trained for optimizer in self.optimizers
                         for group in optimizer.param_groups for each in group["params"]):
            raise Unsupported(f"the optimizer trains {strays} tensors that are in no model of join(), so each member "
                              "would keep its own: pass all models in a list")
        if ranks() != self.group.ranks:
            raise Unsupported("call torch.distributed.init_process_group() before the first call of grapevine")
        if self.group.ranks.size > 1:
            self.member_id()  # some ranks may have waited for it already
        _shards.reshard(_shards.fsdp_modules(self.models))
        if self.plan.dataset and self.plan.parts > 1 and _shards.is_tensor_parallel(self.models):
            raise needs_equal_batches()
        if self.plan.parts > self.group.ranks.size:
            raise Unsupported(f"the loader's sampler has {self.plan.parts} replicas, but this member has only "
                              f"{self.group.ranks.size}: the job shares out the samples among its members by itself")
        if self.order is not None:
            seed, self.order.seed = self.order.seed, self.group.agree(self.order.seed)
            self.order.offset = seed - self.order.seed if self.plan.parts == 1 else 0
        # With equal seeds, all members would augment alike and, with share(), train on the same batches.
        own = zlib.crc32(os.environ.get("GRAPEVINE_POD", "").encode())
        torch.manual_seed((torch.initial_seed() + own) % 2**63)
        random.seed(random.getrandbits(64) + own)
        if (numpy := sys.modules.get("numpy")) is not None:
            numpy.random.seed((int(numpy.random.randint(2**31)) + own) % 2**32)
        if self.generator is not None:
            self.generator.manual_seed((self.generator.initial_seed() + own) % 2**63)
        plan = self.plan
        self._groups = sum(len(each.param_groups) for each in self.optimizers)
        self._count = data_epochs
        self._thread = threading.get_ident()
        box = Box(self.models, plan.batch_size * plan.parts, self.options.exchange_frozen, self.group)
        self.averaged = {place.name for place in box.places}
        self.weights = Weights(box, self.options, self.group,
                               lambda fields: self.group.send({"kind": "post", **fields, **self._news()}))
        self.weights.write()
        model = text({"tensors": box.describe(), "samples": plan.samples, "batch_size": plan.batch_size,
                      "processes": plan.parts, "dataset": plan.dataset, "shuffle": plan.shuffle,
                      "data_epochs": data_epochs, "batches": plan.of_all_parts(plan.total),
                      "batches_before": plan.of_all_parts(plan.before), "by_data_epoch": plan.by_data_epoch,
                      "every": math.ceil(min(self.weights.own_every or 0, 2**31))})
        self.group.send({"kind": "model"}, [model.file, box.memory.file])
        model.close()
        self.group.wait_for("box")
        self.tracked = {module: batches_tracked(module) for model in self.models for module in normalisations(model)}
        self.began = True
        if self.group.ranks.size > 1:
            self.group.ask({"kind": "status"})

    # --- messages ---

    def _receive(self, message: Message) -> None:
        with self._whole():
            self._take(message)

    def _take(self, message: Message) -> None:
        kind = message["kind"]
        if kind == "assigned":
            self.id, self.job = message["member"], message["job"]
        elif kind == "box":
            self._follow_job(message)
            if "file" in message:
                self._load_file(message["file"])
            self._the_weights().receive(message["add"])
        elif kind == "mixed":
            self._the_weights().note_mixed()
        elif kind == "post":
            self._the_weights().return_box()
        elif kind == "state":
            state = self._save(message["whole"])
            self.group.send({"kind": "state", "whole": message["whole"]}, [state.file])
            state.close()
        elif kind == "load":
            self._load_file(message["file"])
            self._the_weights().write()
            self.group.send({"kind": "loaded"})
        elif kind == "next":
            self._hear(message)
            self._follow_job(message)
            self._data_epochs = message["data_epochs"]
            self._since_told = 0
            self.over = message["over"]
            for place, (data_epoch, position, count, leased) in enumerate(message.get("drawn", [])):
                self._drawn.append(Draw(data_epoch, position, leased, self._the_weights().box.samples(place, count)))
            self._may_start.extend(message.get("started", []))
        elif kind == "finalize":
            self._hear(message)
            self.speaks = True
        elif kind == "status":
            self._status = message
        elif kind == "end":
            self._end()
        elif kind == "again":
            raise Error("the job goes on from an earlier checkpoint, after this script has left its loop")

    def _follow_job(self, message: Message) -> None:
        self.members = message["members"]
        plan = message["plan"]
        self._job_lr_scale = plan["lr_scale"]
        self._the_weights().follow(ExchangePlan(plan["every"], plan["fetches"], plan["wait"]))

    def _hear(self, message: Message) -> None:
        self.speaks = message["speaks"]
        self.said = message.get("said", self.said)
        self._inherited_turn = message["inherited_turn"]

    def _load_file(self, file: int) -> None:
        memory = Memory(file)
        memory.close()
        self._load(memory.map)

    def _the_weights(self) -> Weights:
        assert self.weights is not None
        return self.weights

    def _report(self, message: Message) -> None:
        """Sends it with the batches that are done. `leave` reports exactly those that were not sent."""
        with self._whole():
            done, self._done = self._done, 0
            self.group.send({**message, "done": done, **self._news()})

    def _news(self) -> Message:
        steps, self._told_steps = self._told_steps, 0
        news: Message = {"steps": steps, "step_seconds": self._the_weights().step_seconds,
                         "learning_rate": float(self.optimizers[0].param_groups[0]["lr"])}
        now = time.monotonic()
        if self.loss is not None and now - self._loss_told_at >= _LOSS_SECONDS:
            # Waits for a GPU.
            loss = float(_shards.local(self.loss) if isinstance(self.loss, torch.Tensor) else self.loss)
            self._loss_told_at = now
            if math.isfinite(loss):
                news["loss"] = loss
        return news

    def say(self, words: str) -> None:
        """As the speaker: tells all members, and those that join later."""
        self.group.send_at_once({"kind": "say", "text": words})

    def _on_step(self, *_: object) -> None:
        if not is_capturing():
            self.note_step()

    def note_step(self) -> None:
        """An optimiser has changed the weights."""
        if self.weights is None or not self.began:
            raise Error("the optimiser steps before the first epoch: take the loop's epochs from grapevine.epochs(n)")
        if sum(len(each.param_groups) for each in self.optimizers) != self._groups:
            raise Unsupported("a parameter group was added after the first epoch began, and a process that joins later "
                              "would not have it: make all groups before join(); frozen parameters take no step")
        self._unreported.note_step()
        self._steps += 1
        if self._steps == _FIRST_STEPS * len(self.optimizers):
            self.weights.box.enlarge()
        self._told_steps += 1
        self._done += self._delivered
        self._since_told += self._delivered
        self._delivered = 0
        with self._whole():
            self.weights.note_step()

    # --- batches ---

    def batches_made(self) -> int:
        """The batches that all members together have made, as far as this one knows."""
        assert self.plan is not None
        batches = self.plan.batches
        return min(round(self._data_epochs * batches) + self._since_told, self.plan.total or self._count * batches)

    def _check_thread(self) -> None:
        """Rejects calls from other threads: one could take the answer that another waits for."""
        if threading.get_ident() != self._thread:
            raise Unsupported("only the thread that trains may call grapevine; to prepare batches in parallel, use the "
                              "loader's num_workers")

    def _ask(self, want: int, wait: bool) -> None:
        self._check_thread()
        # Several short batches at once: asking for each would take more than a hundredth of their time.
        seconds = self._the_weights().step_seconds
        at_once = max(1, min(MOST_DRAWS, int(_ASK_SECONDS / seconds) if seconds else 1))
        if self.group.ranks.size > 1:
            self.group.send({"kind": "status"})
        self._report({"kind": "next", "start": at_once, "want": min(MOST_DRAWS, max(want, at_once)), "wait": wait})
        self.group.wait_for("next")

    def peek(self, wait: bool, want: int = 1) -> Draw | None:
        """The next batch to prepare. None if there is none now or, with `wait`, if there will never be one."""
        if not self._drawn and not self.over:
            self._ask(want, wait=False)
        if wait and not self._drawn:
            # Reports batches whose gradients the script still accumulates, since other members may wait for them.
            self._done += self._delivered
            self._delivered = 0
            # At the end members may average before this script calls finish().
            with self._whole():
                self._the_weights().bring_in()
            while not self._drawn and not self.over:
                self._ask(want, wait=True)
        return self._drawn[0] if self._drawn else None

    def prepare(self) -> Draw:
        """Takes the batch that `peek` returned."""
        self._prepared.append(self._drawn.popleft())
        return self._prepared[-1]

    def prepares(self) -> bool:
        """Whether there are batches that were prepared and not delivered."""
        return bool(self._prepared)

    def deliver(self) -> bool:
        """Whether the batch that was prepared first is still this member's to train on."""
        with self._whole():
            self._the_weights().note_batch()
        while not self._may_start and not self.over:
            self._ask(0, wait=False)
        if self.over:
            return False
        draw = self._prepared.popleft()
        if not self._may_start.popleft():
            return False
        self._unreported.note_batch(self._the_weights().box.uses)
        self._delivered += 1
        self.taken += 1
        if draw.leased and draw.position == 0:
            self.opened = draw.data_epoch
        return True

    def end_pass(self) -> None:
        """Counts delivered batches as done, even without a step, and keeps the others for the next pass."""
        self._done += self._delivered
        self._delivered = 0
        self._drawn.extendleft(reversed(self._prepared))
        self._prepared.clear()

    def has_turn(self) -> bool:
        """Whether this member is the one in its data epoch that does what is to be done once."""
        return self.data_epoch in (self.opened, self._inherited_turn if self.speaks else -1)

    # --- the end ---

    def status(self) -> Message:
        """With several ranks it is the one that came with the last batches, since a script may ask on one only."""
        if self.group.ranks.size > 1:
            return self._status
        self._check_thread()
        return self.group.ask({"kind": "status"})

    def member_id(self) -> int:
        """Waits until the job has given one."""
        if not self.id:
            self.group.wait_for("assigned")
        return self.id

    def gather(self) -> None:
        """Ends training. Returns on one member, which then has the mean of all models."""
        check_finish(self.began, self.finished)
        self.finished = True
        self.trains = False
        self.end_pass()
        if not self.over:  # a script that stops early ends the job for all
            self._check_thread()
            self._report({"kind": "next", "skip": True})
            self.group.wait_for("next")
        self._report({"kind": "finish"})
        self.group.wait_for("finalize")
        self._the_weights().box.take()

    def restore(self) -> None:
        """Sets the model back to the mean of all models."""
        self._the_weights().box.take()

    def hand_in(self, result: Message) -> None:
        """Sends the final weights and their result. Returns once the job has saved them."""
        self._the_weights().write()
        self.handed_in = True
        self.group.send({"kind": "finalized", **result})
        with contextlib.suppress(SystemExit):  # the job may be over by then, and this script has yet to save its files
            self.group.wait_for("saved")

    def leave(self) -> None:
        """Hands over the last steps, which the worker shares with another member before it ends."""
        if self.weights is not None and not self.finished:
            self.weights.bring_in()
        self.group.send_at_once({"kind": "leave", "done": self._done})

    def end(self) -> None:
        """Leaves the job and ends the script. For a signal handler. Several ranks do so at their next common point."""
        if self.group.ranks.size > 1 and self.began:
            self.group.ask_to_end()
        else:
            self._end()

    def _end(self) -> None:
        """Ends at once, or after the `_whole` that is under way."""
        if self._leaves:
            return
        if self._busy:
            self._ends = True
            return
        self._leaves = True
        self.leave()
        raise SystemExit(0)

    @contextlib.contextmanager
    def _whole(self) -> Iterator[None]:
        """Puts off `end` until all of a change is in the model, or a report is sent."""
        outer, self._busy = self._busy, True
        try:
            yield
        finally:
            self._busy = outer
        if self._ends and not self._busy:
            self._ends = False
            self._end()
