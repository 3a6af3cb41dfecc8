"""What by_steps.py and by_epochs.py have in common: a model, checkpoints, and the faults that a test asks for.

KILL_AT: the step or epoch at which the chief is killed while it saves. KILL_OTHER: that at which another worker is.
"""

import json
import os
import pathlib
import signal
import time

import torch

torch.manual_seed(0)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0)
LAST = pathlib.Path("last.pt")


def loss_of(x):
    return (model(x) - x.sum(1, keepdim=True)).square().mean()


def evaluate():
    return {"loss": loss_of(torch.randn(100, 4)).item()}


def note(file, *values):
    with open(file, "a") as lines:
        lines.write(json.dumps(values) + "\n")


def last_saved():
    lines = pathlib.Path("saved").read_text().splitlines() if os.path.exists("saved") else []
    return json.loads(lines[-1])[0] if lines else None


def die_once():
    try:
        pathlib.Path("killed").touch(exist_ok=False)
    except FileExistsError:
        return
    time.sleep(0.5)  # for the coordinator to learn of the previous save
    os.kill(os.getpid(), signal.SIGKILL)


class Saver:
    """Writes last.pt and best.pt by rename, and a row of a table. The best result is that at `best_at`."""

    def __init__(self, best_at):
        self.best, self._best_at, self._has_saved = float("inf"), best_at, False

    def state_dict(self):
        return {"best": self.best}

    def load_state_dict(self, state):
        self.best = state["best"]

    def resume(self):
        """Returns the step or epoch of last.pt, or None."""
        if not LAST.exists():
            return None
        checkpoint = torch.load(LAST)
        model.load_state_dict(checkpoint["model"])
        self.load_state_dict(checkpoint["saver"])
        return checkpoint["at"]

    def save(self, at):
        result, self._has_saved = abs(at - self._best_at), True
        files, self.best = [LAST, *["best.pt"] * (result < self.best)], min(self.best, result)
        for file in files:
            torch.save({"model": model.state_dict(), "at": at, "saver": self.state_dict()}, "writing.pt")
            time.sleep(0.05)  # so that two workers that save at once would collide
            if str(at) == os.environ.get("KILL_AT"):
                die_once()
            os.replace("writing.pt", file)
        note("saved", at, optimizer.param_groups[0]["lr"])

    def kill_other(self, at):
        if at >= float(os.environ.get("KILL_OTHER", "inf")) and last_saved() is not None and not self._has_saved:
            die_once()
