"""Measures a worker's steps and hand-overs, for the scripts that gpu.py runs under `grapevine run`."""

import json
import statistics

import torch

import grapevine

SETTLING_STEPS = 40  # of a worker, which are not measured


def measure(model, optimizer, step, steps, results, every=None):
    """Calls `step` in a job of so many steps. Appends this worker's figures to the file `results` as a line of JSON."""
    loader = grapevine.loader(range(steps))
    grapevine.join(model, optimizer, every=every)
    for _ in grapevine.epochs(1):
        meter = None
        for number, _ in enumerate(loader):
            if number == SETTLING_STEPS:
                meter = Meter(grapevine._here().replica.sync)
            step()
            if meter is not None:
                meter.note_step()
        if meter is not None:  # else this worker has come too late
            with open(results, "a") as file:
                print(json.dumps(meter.figures()), file=file)
    grapevine.finish()


class Meter:
    def __init__(self, sync):
        self._sync = sync
        self._believed, self._planned, self._stops = [], [], []  # the first two for each step
        self._ended = None
        stopped_seconds = sync.buffer.stopped_seconds

        def note_hand_over():  # each one reports this to the sidecar
            self._stops.append(stopped_seconds())
            return self._stops[-1]

        sync.buffer.stopped_seconds = note_hand_over
        self._began = self._record()

    @staticmethod
    def _record():
        event = torch.cuda.Event(enable_timing=True)
        event.record()
        return event

    def note_step(self):
        self._believed.append(self._sync.step_seconds)
        self._planned.append(self._sync.every)
        self._ended = self._record()

    def figures(self):
        self._ended.synchronize()
        steps = len(self._believed)
        return {"step_ms": self._began.elapsed_time(self._ended) / steps,
                "believed_ms": 1e3 * statistics.median(self._believed),
                "planned_steps": statistics.median(self._planned),
                "steps_between": steps / max(len(self._stops), 1),
                "stop_ms": 1e3 * statistics.fmean(self._stops or [0])}
