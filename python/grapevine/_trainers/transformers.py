"""One call of `train` of Hugging Face's Trainer in a job."""
from __future__ import annotations

import collections
import contextlib
import json
import os
import pathlib
from collections.abc import Callable
from typing import Any

import torch
from transformers import TrainerCallback, TrainerControl, TrainerState, TrainingArguments
from transformers.trainer_callback import DefaultFlowCallback, ExportableState

from .._checks import is_scheduler, known_length, only_numbers
from .._compat import patch
from .._compat.transformers import (
    STATE_FILE,
    Counters,
    RunningMoments,
    around_jit_checkpoints,
    change_token_counts,
    has_base_reference,
    replace_training_loss,
    trainer_of,
)
from .._compat.wrappers import unwrap
from .._data.loader import shorten
from .._job import note_loop
from .._job.clock import Steps, last_multiple
from .._job.worker import Worker
from .._sidecar.ranks import world_size
from .._types import Error, Options, Unsupported
from .early_weights import first_weights
from .framework_chief import FrameworkChief
from .loop import Loop, check_checkpoint, connect


class ChiefControl(TrainerControl):
    """Ignores any callback's request to evaluate or save unless it is `enabled`."""

    enabled = False

    def __setattr__(self, name: str, value: bool) -> None:
        super().__setattr__(name, value and (self.enabled or name not in ("should_evaluate", "should_save")))


ChiefControl.__name__ = TrainerControl.__name__  # by which the Trainer finds its state in checkpoints


class Training(TrainerCallback):
    """The first callback while the Trainer trains. It sets the Trainer's state to the job's step."""

    def __init__(self, handler: Any, args: TrainingArguments, state: TrainerState, control: ChiefControl,
                 objects: dict[str, Any], options: Options, evaluate: Callable[[], Any] | None) -> None:
        """`objects`: the keyword arguments that the Trainer passes to each callback."""
        self._handler, self._args, self._state, self._control, self._evaluate = handler, args, state, control, evaluate
        self._folder = pathlib.Path(args.output_dir or ".")
        self._own = self._own_in_epoch = self._own_logged = 0  # steps of this worker
        self._cut_epochs = 0  # of the Trainer, which a callback has ended before the job's
        self._start = self._logged = state.global_step
        self._finished = False  # this worker has the final average
        self._preempted = False  # the Trainer stops because of SIGTERM
        loader, scheduler = objects["train_dataloader"], unwrap(objects["lr_scheduler"])
        accumulated, self._has_length = args.gradient_accumulation_steps, bool(known_length(loader))
        steps = Steps(known_length(loader) or state.max_steps * accumulated, accumulated, state.max_steps)
        model, optimizer = objects["model"], unwrap(objects["optimizer"])
        if state.is_hyper_param_search:
            _join_search()
        if self._has_length and state.epoch:
            check_checkpoint(state.global_step, state.epoch, steps.per_epoch, slack=1.5)
        self._counts = counts = _Counts(Counters(trainer := trainer_of(handler)), state.global_step, steps.per_epoch)
        _load_reference(trainer, model)
        self._loop = loop = Loop([model], [optimizer], [scheduler], loader, args.train_batch_size, steps,
                                 state.global_step, options, {"counts": counts, "moments": RunningMoments(trainer)},
                                 _batches_of_generation(args))
        if world_size() > 1:
            change_token_counts(trainer, _MeanTokens(), _MeanTokens())
        if is_scheduler(scheduler):
            loop.schedules.add(scheduler, lambda: loop.step)
        loop.begin_epoch()
        state.global_step, state.epoch = loop.step, self._epoch(loop.step)
        self._chief = _Chief(loop, handler, args, state, control, objects, counts, lambda step: self._stops(step)[1])
        self._chief.update()
        self._call_all = handler.on_step_end
        patch(handler, "on_step_end", self._end_step)
        around_jit_checkpoints(handler, self._save_after_sigterm)

    def _save_after_sigterm(self, save: Callable[[], None]) -> None:
        """Ranks may come here at different steps."""
        self._preempted = True
        if self._chief.may_write():
            save()

    def _end_step(self, *args: Any, **kwargs: Any) -> Any:
        """Around all callbacks' `on_step_end`, since any of them may ask for an evaluation."""
        self._own += 1
        self._own_in_epoch += 1
        self._counts.note_step()
        self._control.should_epoch_stop = ends = self._loop.ends_epoch()
        self._loop.advance(1, ends)
        if "epoch" in (self._args.eval_strategy, self._args.save_strategy):
            self._loop.warn_if_stream_ended("evaluate and save by steps instead")
        self._show(self._stops(self._loop.step))
        control = self._call_all(*args, **kwargs)
        if control.should_evaluate:
            self._loop.worker.replica.before_evaluation()
        if control.should_evaluate or control.should_save:
            self._chief.before_validation()
        return control

    def on_epoch_begin(self, *_: Any, **__: Any) -> None:
        if self._finished:  # the job was interrupted, and the Trainer has saved
            self._submit()
        self._own_in_epoch = 0
        self._chief.publish_decisions()
        self._loop.begin_epoch()
        self._chief.before_epoch_start(self._loop.epoch_start)

    def on_step_begin(self, *_: Any, **__: Any) -> None:
        self._chief.before_batch()

    def on_epoch_end(self, *_: Any, **__: Any) -> None:
        if not self._finished:
            self._end_epoch()
        self._chief.before_epoch_end(self._state.global_step if self._chief.active else self._loop.step)
        if self._finished and self._loop.interrupted:  # at its end, the Trainer may delete its last checkpoint
            self._control.should_training_stop = False

    def _end_epoch(self) -> None:
        control, loop = self._control, self._loop
        self._chief.keep_role()
        if self._chief.active:
            loop.worker.replica.before_evaluation()
        if self._own_in_epoch == 0:  # the Trainer takes that for the end of the data
            control.should_training_stop = False
        if control.should_training_stop and not loop.over:  # a callback stops early
            if not loop.worker.connection.group.meet(not self._preempted):
                loop.worker.leaving.leave_and_exit()
            self._finish()
        elif not loop.ends_epoch():  # after a checkpoint, the Trainer expects fewer steps in its first epoch
            control.enabled = False
            self._cut_epochs += control.should_epoch_stop
            if loop.epoch + self._cut_epochs >= self._state.num_train_epochs:
                self._finish()
        else:
            loop.advance(0, ends_epoch=True)
            if loop.over or self._state.global_step < loop.step:
                self._show([])

    def _epoch(self, step: int) -> float:
        """For a stream without a length, the Trainer adds the steps of the present pass as a share of `max_steps`."""
        steps, stream = self._loop.steps, self._loop.worker.batches.stream
        if self._has_length or stream is None or not stream.length or not step:
            return step / steps.per_epoch
        passes, rest = divmod(steps.batches_for(step) - 1, -(-stream.length // world_size()))
        return passes + (rest + 1) / steps.batches

    def _stops(self, step: int) -> list[int]:
        """The last steps, up to `step`, at which the Trainer would have saved, evaluated and logged."""
        args, state, per_epoch = self._args, self._state, self._loop.steps.per_epoch
        return [last_multiple(step, per_epoch if strategy == "epoch" else int(every) if strategy == "steps" else 0)
                for strategy, every in ((args.save_strategy, state.save_steps), (args.eval_strategy, state.eval_steps),
                                        (args.logging_strategy, state.logging_steps))]

    def _show(self, stops: list[int]) -> None:
        """Moves the Trainer to its next step, and lets it request all that is due."""
        state, control, chief, loop, flow = self._state, self._control, self._chief, self._loop, DefaultFlowCallback()
        if loop.over and not self._finished:
            self._finish()  # the last step has the final model
        step = chief.advance(stops)
        self._counts.move_to(step)
        control.enabled, state.epoch = chief.due(step), self._epoch(step)
        for each in filter(chief.due, [*self._stops(step), step]):
            state.global_step = each
            flow.on_step_end(self._args, state, control)
        state.global_step = step
        if step <= loop.epoch_start and chief.due(last_multiple(step, loop.steps.per_epoch)):
            flow.on_epoch_end(self._args, state, control)  # of an earlier epoch

    def on_log(self, *_: Any, **kwargs: Any) -> None:
        """Corrects the mean loss: the Trainer divides the sum of its own losses by the steps of the job."""
        state, logs = self._state, kwargs.get("logs") or {}
        for name, steps, own in (("loss", state.global_step - self._logged, self._own - self._own_logged),
                                 ("train_loss", state.global_step - self._start, self._own)):
            if name in logs and own > 0:
                state.log_history[-1][name] = logs[name] = logs[name] * steps / own
        if "loss" in logs:
            self._logged, self._own_logged = state.global_step, self._own
        self._loop.worker.log(only_numbers(logs), state.global_step)

    def on_prediction_step(self, *_: Any, **__: Any) -> None:
        self._loop.worker.connection.activity.note_progress()

    def on_evaluate(self, *_: Any, **__: Any) -> None:
        self._chief.note_change()

    def on_save(self, *_: Any, **__: Any) -> None:
        self._chief.saved = str(self._folder / f"checkpoint-{self._state.global_step}")
        self._chief.note_change()
        self._chief.publish_decisions()  # at once, since older checkpoints may have been deleted

    def _finish(self) -> None:
        """Returns on one worker, with the final average."""
        loop = self._loop
        loop.worker.ending.final_average()
        self._chief.update()
        self._finished = self._control.enabled = self._control.should_training_stop = True
        if loop.interrupted:  # the user may want to resume
            self._control.should_save = self._args.save_strategy != "no"

    def on_train_end(self, *_: Any, **__: Any) -> None:
        worker, loads_best = self._loop.worker, self._args.load_best_model_at_end
        if not (self._finished or self._control.should_training_stop or self._loop.over):
            raise Error(f"the Trainer's loop has ended at step {self._loop.step} of {self._loop.steps.total}, though "
                        "no callback has stopped it; let it run until control.should_training_stop is set")
        if not self._finished:  # its last evaluation has stopped the Trainer, which may have loaded the best model
            with worker.replica.sync.buffer.keep_weights() if loads_best else contextlib.nullcontext():
                self._finish()
        if self._loop.interrupted:  # resuming needs the last model, not the best one so far
            worker.ending.restore_average()
        losses = [entry["train_loss"] for entry in self._state.log_history if "train_loss" in entry]
        self._submit()
        if losses:
            replace_training_loss(losses[-1])

    def _submit(self) -> None:
        state, loads_best = self._state, self._args.load_best_model_at_end and not self._loop.interrupted
        self._handler.callbacks = [each for each in self._handler.callbacks if each is not self]
        # The evaluations of a search's first trial would be taken for its best ones.
        history = [] if state.is_hyper_param_search else state.log_history
        self._loop.submit(self._evaluate or (lambda: _metrics(history, state.best_global_step if loads_best else None)))
        if not state.is_hyper_param_search:
            self._handler.callbacks = [*self._handler.callbacks, _LaterEvaluation(self._loop.worker, self._handler)]


class _LaterEvaluation(TrainerCallback):
    """Logs the evaluations after `train`. The first is the result of a job that has none."""

    def __init__(self, worker: Worker, handler: Any) -> None:
        self._worker, self._handler = worker, handler

    def on_train_begin(self, *_: Any, **__: Any) -> None:
        """The model is then no longer the job's."""
        self._handler.callbacks = [each for each in self._handler.callbacks if each is not self]

    def on_log(self, *_: Any, **kwargs: Any) -> None:
        self._worker.log(only_numbers(kwargs["logs"]))
        if found := _metrics([{**kwargs["logs"], "step": 0}]):
            self._worker.ending.add_result(found)


class _MeanTokens:
    """DDP divides each loss by the mean tokens of all processes. This worker's last steps stand for the others.

    A mean over more steps would give long sequences more weight than DDP does. Counts may be tensors on a GPU.
    """

    def __init__(self) -> None:
        self._per_batch: collections.deque[Any] = collections.deque(maxlen=world_size())

    def __call__(self, tokens: Any, batches: int = 1) -> Any:
        self._per_batch.append(tokens / batches)
        last = list(self._per_batch)
        return (torch.stack(last).sum(0) if torch.is_tensor(tokens) else sum(last)) * (batches / len(last))


class _Counts:
    """Totals such as tokens. Each step of another worker counts as much as this worker's steps do on average."""

    def __init__(self, counters: Counters, step: int, per_epoch: int) -> None:
        """`step`: up to which the counters are complete now."""
        self._counters, self._world = counters, world_size()
        self._step, self._per_epoch = float(step * self._world), per_epoch * self._world  # of all workers
        self._totals = counters.read()  # at `_step`
        self._own = [0.0] * len(self._totals)  # the part that this worker has counted itself
        self._own_steps = 0

    def note_step(self) -> None:
        """The counters have grown by a step of this worker."""
        now = self._counters.read()
        self._own = [own + new - old for own, new, old in zip(self._own, now, self._totals, strict=True)]
        self._totals, self._step, self._own_steps = now, self._step + 1, self._own_steps + 1

    def move_to(self, step: int) -> None:
        """Sets the counters to those of the job at this step."""
        sums, steps = (self._own, self._own_steps) if self._own_steps else (self._totals, self._step)
        if steps:
            self._add([each * (step * self._world - self._step) / steps for each in sums], step * self._world)

    def state_dict(self) -> dict[str, Any]:
        return {"epochs": self._step / self._per_epoch, "totals": self._totals}  # other sizes count other steps

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._add([new - old for new, old in zip(state["totals"], self._totals, strict=True)],
                  state["epochs"] * self._per_epoch)

    def _add(self, amounts: list[float], step: float) -> None:
        before = self._counters.read()  # which includes a step that is under way
        self._counters.add(amounts)
        self._totals = [total + new - old
                        for total, new, old in zip(self._totals, self._counters.read(), before, strict=True)]
        self._step = step


class _Chief(FrameworkChief):
    def __init__(self, loop: Loop, handler: Any, args: TrainingArguments, state: TrainerState, control: ChiefControl,
                 objects: dict[str, Any], counts: _Counts, last_evaluation: Callable[[int], int]) -> None:
        super().__init__(loop, bool(known_length(objects["train_dataloader"])), last_evaluation)
        self._counts = counts
        self._handler, self._args, self._state, self._control, self._objects = handler, args, state, control, objects
        self._stateful: list[Any] = [each for each in handler.callbacks if isinstance(each, ExportableState)]
        self.saved: str | None = None  # the last checkpoint
        # The user may have chosen another folder since, or deleted the best checkpoint.
        last, folder = loop.last_chief.begin(self), pathlib.Path(args.output_dir or ".")
        if last and ((best := last["best"][2]) is None or pathlib.Path(best) in folder.glob("*")):
            self._load_results({**last, "counts": counts.state_dict()})

    def state(self) -> dict[str, Any]:
        own = self._state
        return {**super().state(), "saved": self.saved,
                "best": [own.best_metric, own.best_global_step, own.best_model_checkpoint],
                "callbacks": {type(each).__name__: each.state()["attributes"] for each in self._stateful},
                "counts": self._counts.state_dict()}

    def load_state(self, state: dict[str, Any]) -> None:
        super().load_state(state)
        self._load_results(state)

    def _load_results(self, state: dict[str, Any]) -> None:
        self._state.best_metric, self._state.best_global_step, self._state.best_model_checkpoint = state["best"]
        self._counts.load_state_dict(state["counts"])
        for each in self._stateful:
            for name, value in state["callbacks"].get(type(each).__name__, {}).items():
                setattr(each, name, value)
        self.saved = state["saved"]

    def set_role(self, active: bool) -> None:
        super().set_role(active)
        state, self._control.enabled = self._state, active
        # Trackers and progress bars look at these.
        state.is_world_process_zero = state.is_local_process_zero = active and self._connection.group.ranks.rank == 0
        if active and self.saved is not None:
            with contextlib.suppress(OSError, ValueError, KeyError):
                history = json.loads(pathlib.Path(self.saved, STATE_FILE).read_text())["log_history"]
                last = history[-1]["step"] if history else 0
                state.log_history = history + [entry for entry in state.log_history if entry["step"] > last]
        for each in self._handler.callbacks if active and self.active is not None else ():
            if type(each).__module__.startswith("transformers."):  # progress bars and trackers have not begun here
                each.on_train_begin(self._args, state, self._control, **self._objects)


def share_loader(args: TrainingArguments, loader: Any) -> int:
    """Returns the workers that share it."""
    shorten(loader, _batches_of_generation(args))
    return world_size()


def _load_reference(trainer: Any, model: Any) -> None:
    """With `--from`. TRL reads its reference model from files after the model has got its weights."""
    if first := first_weights(model):
        first.load_copies()
        if has_base_reference(trainer, lambda reference: not first.copies.loaded.isdisjoint(reference.modules())):
            raise Unsupported("with --from, the reference model of this Trainer would stay the base model; start the "
                              "job without --from, and load the model or the adapter that the other run has saved "
                              "with from_pretrained")


def _join_search() -> None:
    """Returns on the first worker of each group only: the trials of the others may even have other models or epochs."""
    note_loop()
    connection = connect().connection
    if os.environ["GRAPEVINE_POD"].split("-")[-2] != "0":
        connection.group.wait_for("stopped")  # which exits
    connection.log_once("hyperparameter_search() runs in one worker; to use all, start one job for each trial")


def _batches_of_generation(args: TrainingArguments) -> int:
    """TRL's GRPO and RLOO repeat each batch of prompts so often, and generate only for the first of these."""
    if not any(kind.__module__.startswith("trl.") for kind in type(args).__mro__):
        return 1
    steps = getattr(args, "steps_per_generation", None)
    return int(steps * getattr(args, "num_iterations", 1)) if steps else 1


def _metrics(history: list[dict[str, Any]], step: int | None = None) -> dict[str, float]:
    """Of the last evaluation, or of that at `step`; without its timings."""
    for entry in reversed(history):
        if step in (None, entry["step"]) and any(name.startswith("eval_") for name in entry):
            return {name: value for name, value in only_numbers(entry).items()
                    if name.startswith("eval_") and not name.endswith(("_runtime", "_preparation_time", "_per_second"))}
    return {}
