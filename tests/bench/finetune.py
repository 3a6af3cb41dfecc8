#!/usr/bin/env python3
"""What gossip costs and saves when a pretrained model is fine-tuned: examples/pytorch/finetune.py, with and without.

  tests/bench/finetune.py epoch   the held-out loss of 2 members after one data epoch, beside that of one process with
                                  the batches of both together
  tests/bench/finetune.py kill    the same for 4 members and five data epochs, while one is killed every 20 s
  tests/bench/finetune.py speed   the samples/s of one member, beside the same script without Grapevine

usage: PYTHONPATH=python GRAPEVINE_PROGRAMS=build/release tests/bench/finetune.py PART... [OPTION...]

In an environment with transformers, accelerate and peft. The text is what Python's help() says.
"""

import argparse
import json
import os
import pathlib
import subprocess
import sys
import tempfile

from finetune_task import BATCH, BATCHES, BLOCK, MODEL, text

ROOT = pathlib.Path(__file__).parents[2]


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="+", choices=["epoch", "kill", "speed"])
    parser.add_argument("--model", default=MODEL)
    parser.add_argument("--batch", type=int, default=BATCH, help="of each member")
    parser.add_argument("--block", type=int, default=BLOCK, help="tokens in a sample")
    parser.add_argument("--batches", type=int, default=BATCHES, help="in a data epoch, about")
    parser.add_argument("--kill-every", type=int, default=20, help="seconds")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1])
    return parser.parse_args()


class Run:
    """The script in a process of its own, or with so many members."""

    def __init__(self, members, batch, epochs, seed, *more, events=""):
        self.name = f"{members} members" if members else "one process"
        self.name += f", batches of {batch}, seed {seed}"
        self._folder = tempfile.TemporaryDirectory()
        self.folder = pathlib.Path(self._folder.name)
        (self.folder / "text").write_text(text(options.batches * options.batch * options.block))
        gossip = [pathlib.Path(os.environ["GRAPEVINE_PROGRAMS"], "grapevine"), "run", "--workers", str(members),
                  *(["--set", "failurePolicy.maxRestarts=1000", "--events", events] if events else []), "--"]
        command = [*(gossip if members else []), sys.executable, *(["-m", "grapevine"] if members else []),
                   ROOT / "examples/pytorch/finetune.py", "--model", options.model, "--text", "text",
                   "--block", options.block, "--per_device_train_batch_size", batch, "--num_train_epochs", epochs,
                   "--seed", seed, "--eval_strategy", "epoch", "--save_strategy", "epoch", "--disable_tqdm", "1", *more]
        with open(self.folder / "output", "w") as output:
            self._process = subprocess.Popen([str(each) for each in command], cwd=self.folder, stdout=output,
                                             stderr=subprocess.STDOUT)

    def wait(self):
        status = self._process.wait()
        output = (self.folder / "output").read_text().partition("never fired")[0]
        if status != 0 and " Succeeded: " not in output:  # a job that ends before its last event has the status 1
            sys.exit(f"{self.name}: exit status {status}\n{output}")
        return self

    def checkpoints(self):
        """Their states, by step."""
        return sorted(self.folder.glob("out/checkpoint-*/trainer_state.json"),
                      key=lambda path: int(path.parent.name.partition("-")[2]))

    def losses(self):
        """On the held-out text, by step."""
        history = json.loads(self.checkpoints()[-1].read_text())["log_history"]
        return {entry["step"]: entry["eval_loss"] for entry in history if "eval_loss" in entry}

    def speed(self):
        """Samples/s from the first checkpoint to the last."""
        first, *_, last = self.checkpoints()
        steps = [json.loads(path.read_text())["global_step"] for path in (first, last)]
        return (steps[1] - steps[0]) * options.batch / (last.stat().st_mtime - first.stat().st_mtime)


def compare(members, epochs, events=""):
    """Trains a job and one process with larger batches side by side, and prints their losses."""
    for seed in options.seeds:
        alone = Run(0, members * options.batch, epochs, seed, "--eval_on_start", "1")
        together = Run(members, options.batch, epochs, seed, events=events)
        for run in (alone, together):
            found = run.wait().losses().items()
            print(f"{run.name}: " + ", ".join(f"{loss:.4f} at step {at}" for at, loss in found), flush=True)
        more = list(together.losses().values())[-1] / list(alone.losses().values())[-1] - 1
        print(f"held-out loss: {more:+.2%}", flush=True)


def speed():
    """Of both at the same time, with one thread each."""
    os.environ["OMP_NUM_THREADS"] = "1"
    for seed in options.seeds:
        runs = [Run(members, options.batch, 1, seed, "--eval_strategy", "no", "--save_strategy", "steps",
                    "--save_steps", options.batches // 5) for members in (0, 1)]
        alone, gossip = (run.wait().speed() for run in runs)
        print(f"samples/s: {alone:.2f} alone, {gossip:.2f} as a member: {gossip / alone:.3f}", flush=True)


if __name__ == "__main__":
    options = arguments()
    if "epoch" in options.parts:
        compare(2, 1)
    if "kill" in options.parts:
        compare(4, 5, ",".join(f"{at}s:kill=1" for at in range(options.kill_every, 7200, options.kill_every)))
    if "speed" in options.parts:
        speed()
