"""The weights that optimisers keep besides the model's. Whatever changes the model has to change them too."""
from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import torch

from .._compat import shards
from .._compat.torch import apply_pairs
from .._types import Unsupported
from .masters import StateMasters, check_pairs, pair_separate_masters, undoes_exchanges
from .probe import Finding, probe
from .schedule_free import ScheduleFree, is_schedule_free, is_wrapper

_CHECKED_STEPS = (2, 8, 32)  # of an optimiser, before which its use is checked


class Scaled(NamedTuple):
    """Tensors to which a multiple of each change of the weights is added."""

    tensors: Mapping[int, torch.Tensor]  # by the number of the tensor whose change they get
    factor: float


class OptimizerWeights:
    """With ordinary optimisers there are none, and the methods do nothing.

    `parameters` are always the model's tensors as it has them, perhaps sharded. They are read only if necessary.
    """

    def __init__(self, models: Sequence[torch.nn.Module] = (), optimizers: Sequence[Any] = ()) -> None:
        """Raises if an optimiser would undo exchanges."""
        self._separate = pair_separate_masters(list(models), list(optimizers))
        self._schedule_free = [ScheduleFree(each) for each in optimizers if is_schedule_free(each)]
        self._in_state = {id(each): StateMasters(each) for each in optimizers if not is_schedule_free(each)}
        for each in self._schedule_free:
            if is_wrapper(each.optimizer) and probe(each.optimizer.base) not in (None, Finding()):
                raise undoes_exchanges(each.optimizer.base)
        self.additions_apart = 1.0  # a weight changes in one of so many additions, if an exchange takes that long
        self._steps = dict.fromkeys(map(id, optimizers), 0)
        self._loaded = False  # a state, whose weights have not come yet
        self._discarded = False  # the weights, and the job's have not come yet

    def before_step(self, optimizer: Any) -> None:
        self._loaded = False
        self._steps[id(optimizer)] += 1
        if self._steps[id(optimizer)] not in _CHECKED_STEPS:
            return
        if len(self._steps) == 1:
            check_pairs(self._separate)  # with several optimisers, the script may copy after the last one's step
        if not is_schedule_free(optimizer) and "weight_sum" in optimizer.param_groups[0]:
            raise Unsupported(f"{type(optimizer).__name__} makes schedule-free steps, but is no optimizer of the "
                              "package schedulefree; use one of those. If it is inside that package's "
                              "ScheduleFreeWrapper, pass the wrapper to join()")

    def doubtful(self) -> tuple[list[str], list[str]]:
        """The names of the optimisers that have a copy which exchanges do not change, and of others that may have."""
        copies = [each for each in self._in_state.values() if each.has_hidden_copy()]
        unknown = [each for each in self._in_state.values() if each.is_unknown and each not in copies]
        return [type(each.optimizer).__name__ for each in copies], [type(each.optimizer).__name__ for each in unknown]

    def after_step(self, optimizer: Any) -> None:
        if id(optimizer) in self._in_state:
            self._in_state[id(optimizer)].after_step()

    @property
    def has_masters(self) -> bool:
        return bool(self._separate) or any(each.key is not None for each in self._in_state.values())

    def has_masters_in_state(self, optimizer: Any) -> bool:
        return id(optimizer) in self._in_state and self._in_state[id(optimizer)].key is not None

    def exact(self, parameters: Iterable[torch.Tensor], tensors: list[torch.Tensor]) -> list[torch.Tensor]:
        """`tensors`, which are this rank's parts of the parameters, with master weights in place of their own."""
        if not self.has_masters:
            return tensors
        masters = self.masters()
        return [shards.local(masters[each]) if each in masters else own
                for each, own in zip(parameters, tensors, strict=True)]

    def scaled(self, parameters: Iterable[torch.Tensor]) -> list[Scaled]:
        """The tensors that get a multiple of each change of the weights."""
        groups = [*(each for optimizer in self._schedule_free for each in optimizer.factors(self.additions_apart)),
                  *((1.0, each) for each in self._slow_weights())]
        if not groups:
            return []
        numbers = {each: number for number, each in enumerate(parameters)}
        return [Scaled({numbers[each]: z for each, z in self._of_model(tensors) if each in numbers}, factor)
                for factor, tensors in groups]

    def _slow_weights(self) -> list[dict[torch.Tensor, torch.Tensor]]:
        """This rank's parts, by parameter."""
        return [{each: shards.local(slow) for each, slow in tensors.items()}
                for found in self._in_state.values() for tensors in found.slow_weights()]

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """Within, `exact` has the weights that workers average, whether an optimiser is in train or eval mode."""
        with contextlib.ExitStack() as stack:
            for each in self._schedule_free:
                stack.enter_context(each.at_y())
            yield

    @contextlib.contextmanager
    def writing(self, parameters: Iterable[torch.Tensor] | None = None) -> Iterator[None]:
        """Around a change of `exact`, and of `scaled` if it is an addition. The model gets it at the end.

        `parameters`: only these change.
        """
        with self.reading():
            yield
            for each in self._schedule_free:
                each.note_written()
        if self.has_masters:
            masters = self.masters()
            apply_pairs("copy_", [(shards.local(each), shards.local(masters[each]))
                                  for each in (masters if parameters is None else parameters) if each in masters])

    @contextlib.contextmanager
    def replacing(self) -> Iterator[None]:
        """As `writing`, for any change of `exact`: `scaled` follows by itself, unless it was just loaded."""
        loaded, self._loaded = self._loaded, False
        discarded, self._discarded = self._discarded, False
        with self.writing():
            moved = [(z, shards.local(each), factor) for optimizer in self._schedule_free if not loaded
                     for factor, tensors in optimizer.factors() for each, z in tensors.items()]
            for z, weights, factor in moved:
                z.sub_(weights, alpha=factor)
            yield
            for z, weights, factor in moved:
                z.add_(weights, alpha=factor)
            for each in self._schedule_free:
                each.restart() if discarded else each.repair()
        for tensors in self._slow_weights():
            apply_pairs("copy_", [(slow, shards.local(each)) for each, slow in tensors.items()])

    def keys_in_state(self, optimizer: Any) -> list[Any]:
        """Of the copies of the weights in each parameter's state."""
        return [self._in_state[id(optimizer)].key] if id(optimizer) in self._in_state else ["x", "y", "z"]

    def restart(self, discarded: bool) -> None:
        """Schedule-free optimisers begin again from the model. `discarded`: as the next `replacing` leaves it."""
        self._discarded = discarded
        for each in self._schedule_free:
            each.restart()

    def state_dict(self, with_weights: bool) -> dict[str, Any]:
        """What the optimisers' own `state_dict` lacks."""
        return {"training": [each.training for each in self._schedule_free],
                "keys": [each.key for each in self._in_state.values()],
                "masters": list(self._separate.values()) if with_weights else []}

    @contextlib.contextmanager
    def loading(self, state: dict[str, Any] | None) -> Iterator[None]:
        """Around the loading of optimisers, after that of the model. They stay in the mode that the script has set."""
        modes = [each.training for each in self._schedule_free]
        yield
        saved = state or {"training": modes, "keys": [], "masters": []}  # none in a checkpoint of release 0.3
        for each, own, training in zip(self._schedule_free, modes, saved["training"], strict=True):
            if is_wrapper(each.optimizer):
                each.optimizer.train_mode = training
            each.set_training(own)
            each.note_loaded()
        for masters, key in zip(self._in_state.values(), saved["keys"], strict=False):
            masters.adopt(key)
        for number, (parameter, master) in enumerate(self._separate.items()):
            if saved["masters"]:
                shards.copy_into(master, saved["masters"][number])
            else:
                shards.local(master).copy_(shards.local(parameter))
        self._loaded = True

    def masters(self) -> dict[torch.Tensor, torch.Tensor]:
        """By parameter."""
        return self._separate | {each: master for found in self._in_state.values() for each, master in found.pairs()}

    def _of_model(self, tensors: dict[torch.Tensor, torch.Tensor]) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        """Replaces keys that are separate master weights by their parameters."""
        parameters = {master: each for each, master in self._separate.items()}
        return ((parameters.get(each, each), value) for each, value in tensors.items())
