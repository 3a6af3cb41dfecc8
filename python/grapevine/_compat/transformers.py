"""The patches of Hugging Face's Trainer, and the names that it does not document."""
from __future__ import annotations

import functools
import inspect
import json
import pathlib
import sys
import traceback
from collections.abc import Callable
from typing import Any

from accelerate import skip_first_batches
from transformers import trainer, trainer_utils
from transformers.trainer_callback import CallbackHandler

from . import Library, changed, force, patch
from .wrappers import is_redirected, unwrap

TRANSFORMERS = Library("transformers", "4.57", "5.27")
_NAMES = ("trainer:skip_first_batches", "trainer:get_last_checkpoint", "trainer_utils:get_last_checkpoint",
          "trainer_callback:CallbackHandler.on_train_begin", "trainer_callback:CallbackHandler.callbacks",
          "trainer:TrainOutput", "trainer:Trainer.get_total_train_batch_size",
          "trainer_callback:TrainerState.best_global_step", "trainer:Trainer.current_flos",
          "trainer:Trainer.set_initial_training_values", "trainer:Trainer.get_batch_samples")
STATE_FILE = "trainer_state.json"  # the last file that is written to a checkpoint
_INCOMPLETE_FILE = "checkpoint-is-incomplete.txt"  # in one that `enable_jit_checkpoint` has not finished


def install(joins: Callable[[CallbackHandler], bool], on_train_begin: Callable[[CallbackHandler], None],
            share_loader: Callable[[Any, Any], int], on_model: Callable[[Any], object]) -> None:
    """Checks and patches the library. `on_train_begin` is called before any callback's.

    `share_loader` gets the arguments and the loader before the Trainer counts its steps, and returns the world size.
    `on_model` gets the model of a new Trainer that has training data, before a callback or a subclass can copy it.

    A Trainer that `joins` the job loops until it is told to stop. Its own count of epochs would end too early, since a
    worker's pass may end before the job's epoch does.
    """
    TRANSFORMERS.check(_NAMES)
    begin, initial_values = CallbackHandler.on_train_begin, trainer.Trainer.set_initial_training_values
    end_init = CallbackHandler.on_init_end
    epochs: dict[CallbackHandler, int] = {}  # that the Trainer has computed, until it begins

    def with_endless_epochs(own: Any, args: Any, loader: Any, *of_version_4: int) -> tuple[Any, ...]:
        if not joins(own.callback_handler):
            return tuple(initial_values(own, args, loader, *of_version_4))
        samples = own.get_total_train_batch_size(args) * share_loader(args, loader)  # in a step
        with changed(type(own), get_total_train_batch_size=lambda *_: samples):
            values = initial_values(own, args, loader, *[samples][:len(of_version_4)])
        epochs[own.callback_handler] = values[0]
        return sys.maxsize, *values[1:]

    def begin_after(handler: CallbackHandler, args: Any, state: Any, *more: Any, **kwargs: Any) -> Any:
        state.num_train_epochs = epochs.pop(handler, state.num_train_epochs)
        on_train_begin(handler)
        return begin(handler, args, state, *more, **kwargs)

    def end_init_after(handler: CallbackHandler, *args: Any, **kwargs: Any) -> Any:
        if trainer_of(handler).train_dataset is not None:
            on_model(handler.model)
        return end_init(handler, *args, **kwargs)

    patch(CallbackHandler, "on_init_end", end_init_after)
    patch(trainer.Trainer, "set_initial_training_values", with_endless_epochs)
    patch(CallbackHandler, "on_train_begin", begin_after)
    for module in (trainer, trainer_utils):  # a worker may start while the chief writes a checkpoint
        patch(module, "get_last_checkpoint", _last_complete_checkpoint)
    # A worker trains on the batches that it is assigned, wherever its checkpoint was.
    patch(trainer, "skip_first_batches",
          lambda loader, batches: loader if is_redirected(loader) else skip_first_batches(loader, batches))


def replace_training_loss(loss: float) -> None:
    """In the result of the running `train`, which is made after the job's end and which no callback gets."""
    def output(step: int, _: float, metrics: dict[str, float]) -> Any:
        force(trainer, "TrainOutput", trainer_utils.TrainOutput)
        return trainer_utils.TrainOutput(step, loss, {**metrics, "train_loss": loss})

    force(trainer, "TrainOutput", output)


def trainer_of(handler: CallbackHandler) -> Any:
    """The Trainer that is calling its callbacks now. It does not pass itself to them."""
    callers = (frame.f_locals.get("self") for frame, _ in traceback.walk_stack(inspect.currentframe()))
    return next(each for each in callers if getattr(each, "__dict__", {}).get("callback_handler") is handler)


def change_token_counts(trainer: Any, of_step: Callable[[Any, int], Any], of_generation: Callable[[Any], Any]) -> None:
    """Changes the numbers by which the training loss is divided, where they are meant to cover all devices.

    `of_step` also gets the step's batches. TRL's GRPO and others count the tokens of each generation instead.
    """
    def get_batch_samples(*args: Any, **kwargs: Any) -> tuple[list[Any], Any]:
        batches, tokens = get(*args, **kwargs)
        return batches, tokens if tokens is None or not batches else of_step(tokens, len(batches))

    def generate(own: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if "num_items_in_batch" in (found := own(*args, **kwargs)) and trainer.model.training:
            found["num_items_in_batch"] = of_generation(found["num_items_in_batch"])
        return found

    if trainer.args.average_tokens_across_devices:
        get = trainer.get_batch_samples
        patch(trainer, "get_batch_samples", get_batch_samples)
    for name in ("_generate_and_score_completions", "_prepare_training_batch"):
        if hasattr(trainer, name):
            patch(trainer, name, functools.partial(generate, getattr(trainer, name)))


def has_base_reference(trainer: Any, is_loaded: Callable[[Any], bool]) -> bool:
    """Whether a Trainer of TRL compares its model with the files that the model came from, or with it without adapters.

    `is_loaded` tells whether a reference model has got other weights since.
    """
    reference, source = getattr(trainer, "ref_model", None), getattr(trainer.model, "name_or_path", "")
    if reference is None:
        return (hasattr(trainer, "ref_model") and hasattr(trainer.model, "peft_config")
                and getattr(trainer.args, "beta", None) != 0)
    return bool(source) and getattr(unwrap(reference), "name_or_path", "") == source and not is_loaded(reference)


class Counters:
    """The totals that a Trainer keeps of its work: operations, input tokens, and the tokens that TRL counts."""

    def __init__(self, trainer: Any) -> None:
        self._trainer = trainer
        logged = [entry for entry in trainer.state.log_history if "num_tokens" in entry and entry["step"]]
        if logged and getattr(trainer, "_total_train_tokens", None) == 0:  # TRL does not keep it in checkpoints
            trainer._total_train_tokens = round(logged[-1]["num_tokens"] * trainer.state.global_step
                                                / logged[-1]["step"])

    def read(self) -> list[float]:
        trainer, state = self._trainer, self._trainer.state
        unstored = trainer.current_flos * trainer.args.world_size  # the Trainer adds those of all ranks when it logs
        return [state.total_flos + unstored, state.num_input_tokens_seen, getattr(trainer, "_total_train_tokens", 0)]

    def add(self, amounts: list[float]) -> None:
        trainer, state = self._trainer, self._trainer.state
        state.total_flos += round(amounts[0])
        state.num_input_tokens_seen += round(amounts[1])
        if hasattr(trainer, "_total_train_tokens"):
            trainer._total_train_tokens += round(amounts[2])
            if "num_tokens" in (to_log := getattr(trainer, "_metrics", {}).get("train", {})):
                # GRPO and RLOO count in the Trainer's state.
                to_log["num_tokens"] = [trainer._total_train_tokens or state.num_input_tokens_seen]


class RunningMoments:
    """The statistics of the rewards that TRL's BCO keeps on its Trainer, and uses in its loss."""

    def __init__(self, trainer: Any) -> None:
        found = getattr(trainer, "running", None)
        self._values = vars(found) if type(found).__name__ == "RunningMoments" else {}

    def state_dict(self) -> dict[str, float]:
        return {name: each for name, each in self._values.items() if isinstance(each, (int, float))}

    def load_state_dict(self, state: dict[str, float]) -> None:
        self._values.update(state)


def around_jit_checkpoints(handler: CallbackHandler, handle: Callable[[Callable[[], None]], None]) -> None:
    """`handle` gets each call in which `enable_jit_checkpoint` saves after SIGTERM. It bypasses `should_save`."""
    def execute(manager: Any, save: Callable[[], None]) -> None:
        manager.is_checkpoint_requested = False
        handle(save)

    for manager in filter(None, (getattr(each, "jit_manager", None) for each in handler.callbacks)):
        patch(manager, "execute_jit_checkpoint", functools.partial(execute, manager, manager.execute_jit_checkpoint))


def _last_complete_checkpoint(folder: str) -> str | None:
    found = {int(number): path for path in pathlib.Path(folder).glob("checkpoint-*")
             if (number := path.name.removeprefix("checkpoint-")).isdecimal()}
    return next((str(found[step]) for step in sorted(found, reverse=True) if _is_complete(found[step])), None)


def _is_complete(checkpoint: pathlib.Path) -> bool:
    try:
        json.loads((checkpoint / STATE_FILE).read_bytes())
    except (OSError, ValueError):
        return False
    return not (checkpoint / _INCOMPLETE_FILE).exists()
