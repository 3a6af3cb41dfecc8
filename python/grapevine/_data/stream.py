"""The script's own batches, with as many in a pass as the script says."""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from torch.utils.data import DataLoader

from .._errors import Unsupported

PREPARED = "_is_accelerate_prepared"  # accelerate's prepare() sets it, and takes a loader that has it as it is


class Wrapper:
    """Has the attributes of the wrapped object, since a script may use them."""

    def __init__(self, wrapped: Any) -> None:
        self._wrapped = wrapped

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._wrapped, name)


class Stream(Wrapper):
    """A pass continues where the last one ended. Otherwise the script would only see the beginning of a long stream."""

    def __init__(self, batches: Iterable[Any], length: int) -> None:
        super().__init__(batches)
        self._length = length
        self._source: Iterator[Any] | None = None

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Any]:
        for _ in range(self._length):
            yield self.draw()

    def draw(self) -> Any:
        for _ in range(2):
            if self._source is None:
                self._source = iter(self._wrapped)
            try:
                return next(self._source)
            except StopIteration:
                self._source = None
        raise Unsupported("share(): there are no batches")


def with_length(batches: Any, length: int) -> Any:
    """The same batches, of which `length` are an epoch."""
    def change(own: DataLoader[Any]) -> DataLoader[Any]:
        loader, stream = copy.copy(own), Stream(own, length)
        divert(loader, lambda: iter(stream), lambda: length)
        return loader

    loader = exchange(batches, change)
    return Stream(batches, length) if loader is None else loader


def exchange(batches: Any, change: Callable[[DataLoader[Any]], DataLoader[Any]]) -> Any:
    """What `change` makes of a DataLoader, also of one that accelerate or Fabric has prepared. None for other batches.

    Batches go to the device to which those libraries bring them.
    """
    if type(batches).__name__ == "_FabricDataLoader":
        prepared = copy.copy(batches)
        prepared._dataloader = change(batches._dataloader)
        return prepared
    if not isinstance(batches, DataLoader):
        return None
    if not hasattr(batches, "base_dataloader"):
        return change(batches)
    loader = change(batches.base_dataloader)  # accelerate's own one would end an epoch whenever no batch is free
    vars(loader)[PREPARED] = getattr(batches, "device", True) is not None
    return loader


def divert(loader: Any, batches: Callable[[], Iterator[Any]], length: Callable[[], int] | None = None) -> None:
    """Makes a DataLoader of any class give out other batches. Libraries still take it for what it is."""
    kind = type(loader)

    class Diverted(kind):  # type: ignore[misc, valid-type]
        _is_accelerate_prepared = True

        def __iter__(self) -> Iterator[Any]:
            return map(_place, batches()) if vars(self).get(PREPARED) else batches()

        def __len__(self) -> int:
            return int(kind.__len__(self)) if length is None else length()

    Diverted.__name__, Diverted.__qualname__, Diverted.__module__ = kind.__name__, kind.__qualname__, kind.__module__
    vars(loader).pop(PREPARED, None)
    vars(object)["__class__"].__set__(loader, Diverted)  # accelerate's loaders have a __class__ of their own


def _place(batch: Any) -> Any:
    """On the device that accelerate has chosen."""
    from accelerate import PartialState
    from accelerate.utils import send_to_device

    return send_to_device(batch, PartialState().device)
