"""Warns if a worker has other samples than the job has meant it to have."""
from __future__ import annotations

import sys
import zlib
from typing import Any, NamedTuple

from .._sidecar.connection import Connection


class Data(NamedTuple):
    """What a worker can tell of its training data."""

    selection: int  # see `Selection`
    selection_with_floats: int
    seed: int  # of PyTorch


class DataCheck:
    """A worker gets the job's `Data` with its first state. Only workers of one command and size are compared."""

    def __init__(self, connection: Connection, batch_size: int, data: Data) -> None:
        self._connection = connection
        self._data = self._data_of_job = data
        self._kind = zlib.crc32(repr((sys.argv[1:], batch_size, connection.group.ranks.size)).encode())

    def state_dict(self) -> dict[str, Any]:
        return {"kind": self._kind, "data": self._data._asdict()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        if state["kind"] == self._kind:
            self._data_of_job = Data(*(state["data"][name] for name in Data._fields))

    def check(self) -> None:
        """Call it before the first step."""
        data, of_job = self._data, self._data_of_job
        unseeded = data.seed != of_job.seed
        if data.selection != of_job.selection or (unseeded and
                                                  data.selection_with_floats != of_job.selection_with_floats):
            self._connection.warn("DatasetsDiffer", "a worker has other training samples or another order of them than "
                                  "the job had so far, so the job may train on samples that the script holds out; "
                                  "seed what generates, shuffles or splits the dataset")
