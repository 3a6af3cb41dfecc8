"""Trains 60 M weights with Adam and a moving average, and notes in SAVED how much memory its states have taken.

usage: large_state.py STEPS WORKERS    WORKERS: that it waits for, after a fifth of the steps
"""

import contextlib
import copy
import json
import os
import pathlib
import sys
import threading
import time

import torch

import grapevine

STEPS, WORKERS = map(int, sys.argv[1:])
ROWS, COLUMNS = 15_000, 4_000


def memory():
    """What this process and its sidecar have resident, and their memory files, even if those are not mapped."""
    own = pathlib.Path(f"/proc/self/task/{os.getpid()}")
    resident, files = 0, {}
    for process in [own, *(pathlib.Path("/proc", each) for each in (own / "children").read_text().split())]:
        lines = (process / "status").read_text().splitlines()
        resident += sum(1024 * int(each.split()[1]) for each in lines if each.startswith(("RssAnon", "RssFile")))
        for file in (process / "fd").iterdir():
            with contextlib.suppress(OSError):
                if str(file.readlink()).startswith("/memfd:"):
                    found = file.stat()
                    files[found.st_ino] = 512 * found.st_blocks
    return resident + sum(files.values())


def watch():
    while not over.wait(0.005):
        samples.append(memory())


def wait_for(is_done):
    while not is_done():
        grapevine.status()  # answers the sidecar's requests
        time.sleep(0.05)


def checkpoints():
    return set(pathlib.Path("checkpoints").glob("*/*.safetensors"))


def is_multiple_of_gradient(tensor):
    """It looks at each page."""
    ratios = tensor.view(-1)[::997] / gradient.view(-1)[::997]
    return bool(ratios[0] > 0 and torch.allclose(ratios, ratios[0], rtol=1e-4, atol=0))


model = torch.nn.Embedding.from_pretrained(torch.ones(ROWS, COLUMNS), freeze=False)
average = copy.deepcopy(model).requires_grad_(False)
optimizer = torch.optim.Adam(model.parameters(), lr=1e-4, fused=True)
gradient = torch.linspace(1, 2, ROWS * COLUMNS).view(ROWS, COLUMNS)
saved, earlier = pathlib.Path(os.environ["SAVED"]), checkpoints()
samples, over, made, together = [], threading.Event(), 0, 0
grapevine.join(model, optimizer, average)
(watcher := threading.Thread(target=watch, daemon=True)).start()
for step in grapevine.steps(STEPS):
    if not made:
        loaded = bool(optimizer.state) and all(
            map(is_multiple_of_gradient, (optimizer.state[model.weight]["exp_avg"], average.weight)))
    model.weight.grad = gradient
    optimizer.step()
    average.weight.copy_(gradient)
    if (made := made + 1) == 3:
        settled = len(samples)
    if made >= 3 and step >= STEPS // 5 and not over.is_set():
        wait_for(lambda: grapevine.status().members == WORKERS and checkpoints() - earlier)
        if (together := together + 1) == 5:  # before the final average, which needs memory of its own
            over.set()
            watcher.join()
            with saved.open("a") as file:
                print(json.dumps({"loaded": loaded, "further": max(samples) - min(samples[settled:])}), file=file)
            wait_for(lambda: len(saved.read_text().splitlines()) == WORKERS)
grapevine.finish()
