"""What a script trains on, and how its member's samples are cut into the batches of its processes."""

from __future__ import annotations

from typing import NamedTuple


class Draw(NamedTuple):
    """The samples that this member is to train on next: a batch for each of its processes."""

    data_epoch: int
    position: int  # in the data epoch, of the first sample
    leased: bool
    samples: list[int]  # their numbers; their positions where the script draws by itself


class Plan(NamedTuple):
    """What the job trains on, according to the script's loader."""

    samples: int  # that count in each data epoch
    batch_size: int  # of one process
    batches: int  # that the script's loop has in a data epoch, if this is the only member
    dataset: int = 0  # samples that batches are drawn from; 0: the script draws by itself
    shuffle: bool = False
    parts: int = 1  # different batches that the member's processes train on at a time
    part: int = 0  # which of them is this process's
    total: int = 0  # batches of the loop in the whole job; 0: those of all data epochs
    before: int = 0  # of them, done before the job began
    by_data_epoch: bool = False  # members work on one data epoch at a time

    def own_part(self, draw: Draw) -> list[int]:
        """This process's samples. If there are too few, it repeats the batch of another one, which all wait for."""
        first = self.part % -(-len(draw.samples) // self.batch_size) * self.batch_size
        return draw.samples[first:first + self.batch_size]

    def fewest(self, drop_last: bool) -> int:
        """A batch is filled up to this size with samples that do not count. Batch normalisation needs two."""
        return self.batch_size if drop_last else min(2, self.batch_size)

    def of_all_parts(self, batches: int) -> int:
        """How many batches the processes have together while the loop has so many."""
        if not batches:
            return 0
        per_epoch = self.samples // self.batch_size
        epochs, rest = divmod(batches, self.batches)
        return epochs * per_epoch + min(rest * self.parts, per_epoch)
