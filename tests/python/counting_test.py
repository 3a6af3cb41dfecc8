# labels: slow
"""Compares a job of one worker with the script alone, for many ways in which batches, steps and epochs divide."""

import itertools
import random
import struct
import unittest
from typing import NamedTuple
from unittest import mock

import torch

import grapevine
from fake_sidecar import FakeSidecar, SidecarTest, end
from grapevine import _job
from grapevine._sidecar.protocol import MOST_DRAWS


class OnlyWorker(FakeSidecar):
    """Assigns all of the job's batches in order, and counts progress in samples, as the coordinator does."""

    drawn = done = 0

    def send(self, message, files=()):
        if message["kind"] != "next":
            return super().send(message, files)
        model, size, samples = self.model, self.model["batch_size"], self.model["samples"]
        per_epoch, before = -(-samples // size), model["batches_before"]
        total, drawn = model["batches"] or per_epoch * model["data_epochs"], []
        self.done += message["done"]
        while len(drawn) < min(message["want"], 3) and before + self.drawn < total:
            epoch, batch = divmod(before + self.drawn, per_epoch)
            rows = range(batch * size, min((batch + 1) * size, samples))
            at = len(self._buffer) - 4 * size * (MOST_DRAWS - len(drawn))
            struct.pack_into(f"{len(rows)}i", self._buffer, at, *rows)
            drawn.append([epoch, rows[0], len(rows), True])
            self.drawn += 1
        epoch, batch = divmod(before + self.done, per_epoch)
        self._answers.append(self._next(drawn=drawn, started=[True] * len(drawn), over=before + self.done >= total,
                                        data_epochs=epoch + batch * size / samples, is_chief=True, members=1))


class Script(NamedTuple):
    samples: int
    shares: bool
    drop_last: bool
    accumulate: int
    start: int
    further_steps: int | None
    schedules: str  # after what it steps its scheduler
    short_step: str  # where it makes the short last step of an epoch: in or behind the loop over the batches, or never

    def run(self):
        """Returns the events of its loop, and where it has ended."""
        model, events = torch.nn.Linear(1, 1), []
        optimizer = torch.optim.SGD(model.parameters(), lr=1)
        scheduler = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda _: 1)
        make = torch.utils.data.DataLoader if self.shares else grapevine.loader
        loader = make(range(self.samples), 8, drop_last=self.drop_last)
        loader = grapevine.share(loader) if self.shares else loader
        most = self.further_steps and self.start * -(-len(loader) // self.accumulate) + self.further_steps
        grapevine.join(model, optimizer, scheduler)

        def after(what):
            if what == self.schedules:
                scheduler.step()

        for epoch in grapevine.epochs(self.start + 3, self.start, most, self.accumulate):
            for number, batch in enumerate(loader, 1):
                events.append((epoch, batch.tolist(), grapevine.status().step, scheduler.last_epoch))
                if number % self.accumulate == 0 or number == len(loader) and self.short_step == "in":
                    optimizer.step()
                    after("step")
                after("batch")
            if self.short_step == "behind" and number % self.accumulate:
                optimizer.step()
                after("step")
            after("epoch")
            events.append((epoch, grapevine.turn()))
        grapevine.finish()
        return events, grapevine.status().step, scheduler.last_epoch


class Test(SidecarTest):
    def test_one_worker_counts_as_the_script_alone(self):
        scripts = list(itertools.product((8, 10, 40, 42, 47, 82), (False, True), (False, True), (1, 2, 3, 4), (0, 2),
                                         (None, 1, 5, 7), ("batch", "step", "epoch"), ("in", "behind")))
        for script in map(Script._make, random.Random(1).sample(scripts, 300)):
            with self.subTest(script):
                with mock.patch.object(_job, "_current", None):
                    alone = script.run()
                with mock.patch("fake_sidecar.FakeSidecar", OnlyWorker), self.job(end(0)[1:]):
                    self.assertEqual(script.run(), alone)

    def test_so_does_the_scheduler_of_a_script_that_makes_no_short_steps(self):
        with mock.patch("fake_sidecar.FakeSidecar", OnlyWorker), self.job(end(0)[1:]):
            self.assertEqual(Script(82, False, False, 4, 0, None, "step", "never").run()[-1], 6)


if __name__ == "__main__":
    unittest.main()
