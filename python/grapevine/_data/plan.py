"""What a job trains on, and the samples that it assigns to a worker."""
from __future__ import annotations

import math
import random
from typing import NamedTuple


class Draw(NamedTuple):
    """The samples that this worker trains on next: a batch for each of its ranks."""

    epoch: int
    position: int  # of the first sample in the epoch
    leased: bool
    samples: list[int]  # their indices; their positions if the script has its own sampler
    last: bool = True  # of the batches that were assigned together
    place: int | None = None  # if shares are even: the batches that a process of DDP has had before this one


def batches_in(samples: int, batch_size: int) -> int:
    """As the coordinator counts them: it drops a last batch of one sample."""
    return samples // batch_size + (samples % batch_size >= 2)


def share_of(batches: int, world: int, drops: bool = False, together: int = 1) -> int:
    """A worker's part of an epoch's batches. The last step is filled up, unless the loader `drops` a short one."""
    if world == 1:
        return batches
    return max(batches // (world * together) if drops else -(-batches // (world * together)), 1) * together


class Plan(NamedTuple):
    """What the job trains on, according to the script's loader. "The loop" is that of a process of DDP."""

    samples: int  # that count in each epoch
    batch_size: int  # of one rank
    batches: int  # that the loop has in an epoch
    dataset: int = 0  # samples that batches are drawn from; 0: the script has its own sampler
    shuffle: bool = False
    parts: int = 1  # different batches that the worker's ranks train on at a time
    part: int = 0  # which of them is this rank's
    total: int = 0  # batches of the loop in the whole job; 0: those of all epochs
    before: int = 0  # of them, done before the job began
    by_epoch: bool = False  # workers train on one epoch at a time
    steps: int = 0  # of a scheduler in an epoch; 0: one for each batch
    together: int = 1  # batches of the loop that follow each other, and that the same worker has to get
    world: int = 1  # workers that have a batch each for one batch of the loop

    @property
    def samples_at_once(self) -> int:
        """Of all ranks of all workers, for one batch of the loop."""
        return self.batch_size * self.parts * self.world

    def split(self, draw: Draw) -> list[Draw]:
        """The sidecar draws `together` batches as one."""
        size, count = self.batch_size * self.parts, len(draw.samples)
        return [Draw(draw.epoch, draw.position + first, draw.leased, draw.samples[first:first + size],
                     first + size >= count, None if draw.place is None else draw.place // self.parts + first // size)
                for first in range(0, count, size)]

    def own_part(self, draw: Draw) -> list[int]:
        """This rank's samples. If there are too few, it repeats another rank's batch, since all ranks must step."""
        if self.world > 1 and self.samples % self.samples_at_once:  # all ranks divide the epoch's last samples
            first, end = (each * len(draw.samples) // self.parts for each in (self.part, self.part + 1))
            return draw.samples[first:max(end, first + 1)]
        first = self.part % -(-len(draw.samples) // self.batch_size) * self.batch_size
        return draw.samples[first:first + self.batch_size]

    def fewest(self, drop_last: bool) -> int:
        """A batch is padded to this size with samples that do not count. Batch normalisation needs two."""
        return self.batch_size if drop_last else min(2, self.batch_size)

    def extra_draw(self, epoch: int, seed: int) -> Draw:
        """One that the job has not assigned: random samples, or the first batch of the script's own sampler."""
        count = min(self.batch_size * self.parts, self.samples)
        samples = random.Random(seed).sample(range(self.dataset), count) if self.dataset else list(range(count))
        return Draw(epoch, 0, False, samples)

    def batches_at(self, epochs: float) -> int:
        """Of the loop, after so many epochs of samples. A short last batch is a smaller part of one than the others."""
        whole, part = divmod(epochs, 1)
        if self.world > 1:
            return int(whole) * self.batches + round(part * self.samples) // self.samples_at_once
        counted = min(self.samples, batches_in(self.samples, self.batch_size) * self.batch_size)
        begun = math.ceil(round(part * counted) / (self.batch_size * self.parts))
        return min(round(epochs * self.batches), int(whole) * self.batches + begun)

    def of_all_parts(self, batches: int) -> int:
        """How many batches all ranks of all workers have together while the loop has so many."""
        if not batches or self.world > 1:
            return batches * self.parts * self.world
        per_epoch = batches_in(self.samples, self.batch_size)
        epochs, rest = divmod(batches, self.batches)
        return epochs * per_epoch + min(rest * self.parts, per_epoch)
