"""Gossip for Hugging Face's Trainer: `python -m grapevine train.py`, or a callback where options are wanted.

    Trainer(..., callbacks=[grapevine.transformers.GossipCallback()])
"""

from __future__ import annotations

import contextlib
import functools
import json
import pathlib
import shutil
import time
from collections.abc import Callable
from typing import Any

from accelerate import skip_first_batches
from transformers import TrainerCallback, TrainerControl, TrainerState, TrainingArguments, trainer, trainer_utils
from transformers.trainer_callback import CallbackHandler, DefaultFlowCallback, ExportableState
from transformers.trainer_utils import PREFIX_CHECKPOINT_DIR, has_length

import grapevine

from ._checks import is_scheduler
from ._compat.wrappers import is_redirected, unwrap
from ._job import can_join
from ._job.schedules import follow, hold, release
from ._trainers.loop import Loop, Steps, passed
from ._types import Options

automatic = False  # each Trainer gets a callback

_STATE = "trainer_state.json"  # the last file that is written to a checkpoint
_SPEEDS = ("_runtime", "_per_second")  # the ends of names of numbers that say nothing about the model


def _of_the_speaker(name: str) -> property:
    def put(control: SpeakersControl, value: bool) -> None:
        control.__dict__[name] = value and control.speaks

    return property(lambda control: control.__dict__[name], put)


class SpeakersControl(TrainerControl):
    """Only the member that speaks for the job evaluates and saves, whichever callback asks for it."""

    speaks = False
    should_evaluate = _of_the_speaker("should_evaluate")
    should_save = _of_the_speaker("should_save")


SpeakersControl.__name__ = TrainerControl.__name__  # by which the Trainer finds its state in checkpoints


class GossipCallback(TrainerCallback):
    """Trains the Trainer's model together with the other members of the job. Does nothing outside of a job.

    All steps, epochs and schedules are those of the job. One member evaluates, saves and logs. After the last step
    `train` returns on one member, and the other processes exit. `evaluate` is called there: it returns the accuracy or
    a dict of numbers, which become the job's result; by default these are the metrics of the Trainer's own evaluation.
    `options` are those of `grapevine.join`.
    """

    def __init__(self, evaluate: Callable[[], Any] | None = None, **options: Any) -> None:
        self._evaluate = evaluate
        self._options = Options(**options)
        self.handler: CallbackHandler | None = None  # that calls this callback
        self._job: _Job | None = None

    def on_train_begin(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                       **kwargs: Any) -> TrainerControl | None:
        if self._job is not None and not self._job.gathered:
            raise grapevine.Unsupported("train() was called again after an error. A job goes on with one call: if "
                                        "auto_find_batch_size made it, set per_device_train_batch_size instead")
        self._job = None
        if not can_join():
            return None
        own = SpeakersControl(**{name: getattr(control, name) for name in control.__dataclass_fields__})
        assert self.handler is not None
        self._job = _Job(self.handler, self._options, args, state, own, kwargs)
        return own

    def on_epoch_begin(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                       **kwargs: Any) -> None:
        if self._job is not None:
            self._job.begin_epoch()

    def on_step_end(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                    **kwargs: Any) -> None:
        if self._job is not None:
            self._job.end_step()

    def on_epoch_end(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                     **kwargs: Any) -> None:
        if self._job is not None:
            self._job.end_epoch()

    def on_log(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        if self._job is not None:
            self._job.correct(kwargs.get("logs") or {})

    def on_evaluate(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                    **kwargs: Any) -> None:
        if self._job is not None:
            self._job.evaluations += 1
            self._job.news = True

    def on_save(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        if self._job is not None:
            self._job.note_saved()

    def on_train_end(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                     **kwargs: Any) -> None:
        if self._job is not None:
            self._job.end(self._evaluate)


class _Job:
    """The job behind one call of `train`. The Trainer sees its step, and only one member evaluates and saves."""

    def __init__(self, handler: CallbackHandler, options: Options, args: TrainingArguments, state: TrainerState,
                 control: SpeakersControl, objects: dict[str, Any]) -> None:
        """`objects`: those that the Trainer passes to each callback."""
        self._handler, self._args, self._state, self._control, self._objects = handler, args, state, control, objects
        self._scheduler = unwrap(objects["lr_scheduler"])
        self._folder = pathlib.Path(args.output_dir or ".")
        self._began = time.time()
        self._own_steps = 0
        self._first_step = state.global_step
        self._own_logged, self._logged = 0, state.global_step  # at the last loss that was logged
        self._steps_in_epoch = 0
        self.gathered = False  # this member has the job's final model
        self._stopped = False  # before the job's last step
        self.evaluations = 0
        self._speaks = False
        self.saved: str | None = None  # the last checkpoint
        self.news = False  # there is something that the others have not heard
        loader = objects["train_dataloader"]
        batches = len(loader) if has_length(loader) else state.max_steps * args.gradient_accumulation_steps
        self._loop = loop = Loop([objects["model"]], [unwrap(objects["optimizer"])], [self._scheduler], loader,
                                 args.train_batch_size, Steps(batches, args.gradient_accumulation_steps,
                                                              state.max_steps), state.global_step, options)
        if is_scheduler(self._scheduler):
            self._step_schedule = hold(self._scheduler)  # the Trainer would step it once for each of its own steps
        self._show(max(loop.step(state.global_step), state.global_step))  # its checkpoint may be the job's last
        self._set_voice(False)
        if (words := loop.hear()) is not None:
            self.evaluations = words["evaluations"]  # the schedule that was copied to this member has followed them
            self._take(words)
        self._set_voice(loop.speaks)

    # --- one clock ---

    def begin_epoch(self) -> None:
        self._steps_in_epoch = 0
        if not self.gathered:
            self._loop.begin_epoch()

    def end_step(self) -> None:
        if self.gathered:
            return
        self._own_steps += 1
        self._steps_in_epoch += 1
        loop = self._loop
        self._control.should_epoch_stop = ends = loop.ends_epoch()
        now = loop.step(self._state.global_step, ends)
        if loop.over:
            self._gather()
            self._show(now)
            return
        self._converse()
        before = self._state.global_step - 1  # the Trainer has just counted its own step
        self._control.speaks = loop.speaks and now > before  # else what is due at this step has been done
        self._show(self._milestone(before, now))

    def end_epoch(self) -> None:
        if self.gathered:
            return
        control, loop = self._control, self._loop
        if self._steps_in_epoch == 0:  # the Trainer takes that for the end of the data
            control.should_training_stop = loop.over
        if not (control.should_training_stop or loop.ends_epoch()):  # it counts its epoch's steps from a checkpoint
            return
        stops_early = control.should_training_stop and not loop.over
        if control.should_training_stop:
            self._gather()
        if stops_early:
            return
        control.speaks = loop.speaks
        end = loop.step(self._state.global_step, ends_epoch=True)
        if self._state.global_step < end:
            self._show(end)
            DefaultFlowCallback().on_step_end(self._args, self._state, control)

    def _show(self, now: int) -> None:
        """Lets the Trainer see a step of the job, and its schedule the steps of the other members."""
        if is_scheduler(self._scheduler):
            follow(self._scheduler, now, self._step_schedule)
        self._state.global_step = now
        self._state.epoch = now / self._loop.steps.per_epoch

    def _milestone(self, before: int, now: int) -> int:
        """The last multiple at which there is something to do, if the job has passed one, so that it is not missed."""
        for kind in ("save", "eval", "logging"):
            last = passed(before, now, int(getattr(self._state, f"{kind}_steps") or 0))
            if last and getattr(self._args, f"{kind}_strategy") == "steps":
                return last
        return now

    def correct(self, logs: dict[str, Any]) -> None:
        """The Trainer divides the sum of its own losses by the steps of all members."""
        state = self._state
        for name, steps, own in (("loss", state.global_step - self._logged, self._own_steps - self._own_logged),
                                 ("train_loss", state.global_step - self._first_step, self._own_steps)):
            if name in logs and own > 0:
                logs[name] *= steps / own
                state.log_history[-1][name] = logs[name]
        if "loss" in logs:
            self._logged, self._own_logged = state.global_step, self._own_steps
            self._loop.log(float(logs["loss"]))

    # --- one voice ---

    def note_saved(self) -> None:
        self.saved = str(self._folder / f"{PREFIX_CHECKPOINT_DIR}-{self._state.global_step}")
        self.news = True
        if not self.gathered:
            self._converse()  # at once: whoever follows this member needs to know of it

    def _set_voice(self, speaks: bool) -> None:
        self._speaks = self._control.speaks = speaks
        # Trackers and printers look at these.
        state = self._state
        state.is_world_process_zero = state.is_local_process_zero = speaks and self._loop.group.ranks.rank == 0

    def _converse(self) -> None:
        """Hears what the speaker has found, says it, or takes over from a speaker that is lost."""
        state, loop = self._state, self._loop
        if (words := loop.hear()) is not None:
            self._take(words)
        if loop.speaks != self._speaks:
            self._succeed() if loop.speaks else self._set_voice(False)
        if loop.speaks and self.news:
            self.news = False
            loop.say({"evaluations": self.evaluations, "found": _last(state.log_history), "saved": self.saved,
                      "best": [state.best_metric, state.best_global_step, state.best_model_checkpoint],
                      "callbacks": {type(each).__name__: each.state()["attributes"] for each in self._stateful()}})

    def _stateful(self) -> list[Any]:
        return [each for each in self._handler.callbacks if isinstance(each, ExportableState)]

    def _take(self, words: dict[str, Any]) -> None:
        state = self._state
        if self._speaks:  # the job repeats what this member said earlier
            return
        state.best_metric, state.best_global_step, state.best_model_checkpoint = words["best"]
        self.saved = words["saved"]
        for each in self._stateful():
            for name, value in words["callbacks"].get(type(each).__name__, {}).items():
                setattr(each, name, value)
        if words["evaluations"] <= self.evaluations:
            return
        self.evaluations = words["evaluations"]
        metric = self._args.metric_for_best_model or "loss"
        metric = metric if metric.startswith("eval_") else f"eval_{metric}"
        if not is_scheduler(self._scheduler) and metric in words["found"]:
            self._scheduler.step(words["found"][metric])  # it follows the validation, on all members

    def _succeed(self) -> None:
        """Speaks from now on, and goes on where the last speaker was lost."""
        state = self._state
        if self.saved is not None:
            with contextlib.suppress(OSError, ValueError, KeyError):
                history = json.loads(pathlib.Path(self.saved, _STATE).read_text())["log_history"]
                last = history[-1]["step"] if history else 0
                state.log_history = history + [entry for entry in state.log_history if entry["step"] > last]
        self._set_voice(True)
        self.news = True  # what this member said as an earlier speaker does not count any more
        for each in self._handler.callbacks:
            if type(each).__module__.startswith("transformers."):  # progress bars and trackers have not begun here
                each.on_train_begin(self._args, state, self._control, **self._objects)

    # --- the end ---

    def _gather(self) -> None:
        self._loop.gather()
        self.gathered = True
        if (words := self._loop.hear()) is not None:
            self._take(words)
        if not self._speaks:
            self._succeed()
        self._set_voice(True)
        self._stopped = self._loop.step(0) < self._loop.steps.total
        if self._stopped:  # by a user, who may want to go on later
            self._control.should_training_stop = True
            self._control.should_save = self._args.save_strategy != "no"
        if self._loop.group.ranks.rank == 0:
            self._remove_half_checkpoints()
        self._loop.group.meet()  # before any rank begins the next one

    def _remove_half_checkpoints(self) -> None:
        for folder in self._folder.glob(f"{PREFIX_CHECKPOINT_DIR}-*"):
            with contextlib.suppress(OSError):
                if not (folder / _STATE).exists() and folder.stat().st_mtime > self._began:
                    shutil.rmtree(folder)  # its writer was lost, since no other member trains any more

    def end(self, evaluate: Callable[[], Any] | None) -> None:
        if not self.gathered:  # its last evaluation has stopped the Trainer, which may have loaded the best model
            with self._loop.keep_weights() if self._args.load_best_model_at_end else contextlib.nullcontext():
                self._gather()
        elif self._stopped:  # whoever goes on later needs the last model, not the best one so far
            self._loop.restore()
        if is_scheduler(self._scheduler):
            release(self._scheduler)
        self._loop.hand_in(evaluate or self._evaluated)

    def _evaluated(self) -> dict[str, float] | None:
        """What the Trainer's own evaluation found of the model that it returns."""
        best = self._state.best_global_step if self._args.load_best_model_at_end else None
        return _last(self._state.log_history, best) or None


def _last(history: list[dict[str, Any]], at: int | None = None) -> dict[str, float]:
    """The metrics of the last evaluation, or of that at a step."""
    for entry in reversed(history):
        if at in (None, entry["step"]) and any(name.startswith("eval_") for name in entry):
            return {name: float(value) for name, value in entry.items()
                    if name.startswith("eval_") and not name.endswith(_SPEEDS)}
    return {}


def _whole(find: Callable[[str], str | None]) -> Callable[[str], str | None]:
    """For processes that join a job while its speaker writes a checkpoint: `find` finds the last one that is whole."""

    @functools.wraps(find)
    def get_last_checkpoint(folder: str) -> str | None:
        if (last := find(folder)) is None or pathlib.Path(last, _STATE).exists() or not can_join():
            return last
        whole = [path for path in pathlib.Path(folder).glob(f"{PREFIX_CHECKPOINT_DIR}-*") if (path / _STATE).exists()]
        return str(max(whole, key=lambda path: int(path.name.rpartition("-")[2]))) if whole else None

    return get_last_checkpoint


def _skip(loader: Any, batches: int) -> Any:
    """A member trains on what it has leased, wherever its checkpoint was."""
    return loader if is_redirected(loader) else skip_first_batches(loader, batches)


trainer_utils.get_last_checkpoint = _whole(trainer_utils.get_last_checkpoint)
trainer.get_last_checkpoint = trainer_utils.get_last_checkpoint  # type: ignore[attr-defined]
trainer.skip_first_batches = _skip  # type: ignore[attr-defined]

_on_train_begin = CallbackHandler.on_train_begin


def _begin(handler: CallbackHandler, *args: Any, **kwargs: Any) -> Any:
    """Calls a GossipCallback first, so that the others see the job's step, and tells it of them."""
    own = next((each for each in handler.callbacks if isinstance(each, GossipCallback)), None)
    if own is None and automatic:
        own = GossipCallback()
    if own is not None:
        own.handler = handler
        handler.callbacks = [own, *(each for each in handler.callbacks if each is not own)]
    return _on_train_begin(handler, *args, **kwargs)


CallbackHandler.on_train_begin = _begin  # type: ignore[assignment, method-assign]
