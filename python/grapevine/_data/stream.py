"""The script's own batches, with as many in a pass as the script says."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator
from typing import Any

from torch.utils.data import DataLoader

from .._compat import force
from .._compat.wrappers import redirected, replace_loader
from .._types import Unsupported


class Wrapper:
    """Has the attributes of the wrapped object, since a script may use them."""

    def __init__(self, wrapped: Any) -> None:
        self._wrapped = wrapped

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._wrapped, name)


class FixedLength(Wrapper):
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
        loader, stream = copy.copy(own), FixedLength(own, length)
        force(loader, "__class__", redirected(loader, lambda: iter(stream), lambda: length))
        return loader

    loader = replace_loader(batches, change)
    return FixedLength(batches, length) if loader is None else loader
