"""The patches of Hugging Face's Trainer, and the names that it does not document."""

import contextlib
import pathlib
import shutil
from collections.abc import Callable
from typing import Any

from accelerate import skip_first_batches
from transformers import trainer, trainer_utils
from transformers.trainer_callback import CallbackHandler

from . import Library, patch
from .wrappers import is_redirected

TRANSFORMERS = Library("transformers", "4.57", "5.27")
_NAMES = ("trainer:skip_first_batches", "trainer:get_last_checkpoint", "trainer_utils:get_last_checkpoint",
          "trainer_callback:CallbackHandler.on_train_begin", "trainer_callback:CallbackHandler.callbacks",
          "trainer_callback:TrainerState.best_global_step")
STATE_FILE = "trainer_state.json"  # the last file that is written to a checkpoint


def install(on_train_begin: Callable[[CallbackHandler], None]) -> None:
    """Checks and patches the library. `on_train_begin` is called before any callback's."""
    TRANSFORMERS.check(_NAMES)
    begin = CallbackHandler.on_train_begin

    def begin_after(handler: CallbackHandler, *args: Any, **kwargs: Any) -> Any:
        on_train_begin(handler)
        return begin(handler, *args, **kwargs)

    patch(CallbackHandler, "on_train_begin", begin_after)
    for module in (trainer, trainer_utils):  # a worker may start while the chief writes a checkpoint
        patch(module, "get_last_checkpoint", _last_complete_checkpoint)
    # A worker trains on the batches that it is assigned, wherever its checkpoint was.
    patch(trainer, "skip_first_batches",
          lambda loader, batches: loader if is_redirected(loader) else skip_first_batches(loader, batches))


def _last_complete_checkpoint(folder: str) -> str | None:
    found = {int(number): str(file.parent) for file in pathlib.Path(folder).glob(f"checkpoint-*/{STATE_FILE}")
             if (number := file.parent.name.removeprefix("checkpoint-")).isdigit()}
    return found[max(found)] if found else None


def remove_unfinished_checkpoints(folder: pathlib.Path, since: float) -> None:
    for path in folder.glob("checkpoint-*"):
        with contextlib.suppress(OSError):
            if not (path / STATE_FILE).exists() and path.stat().st_mtime > since:
                shutil.rmtree(path)
