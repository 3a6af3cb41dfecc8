"""A user's script with the faults and habits that FAULTS names.

Its steps are slow until MEMBERS of them train.
"""

import atexit
import os
import pathlib
import signal
import subprocess
import time

import others
import torch

import grapevine

faults = os.environ["FAULTS"].split(", ")
saved = pathlib.Path(os.environ["SAVED"])
refused = saved.with_name("refused")


def first(mark):
    """Whether no process of this job has asked before."""
    try:
        saved.with_name(mark).touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


samples = 64
if "other data" in faults:
    samples = 64 if first("one") else 60
    atexit.register(refused.touch)  # the other one goes on until then
loader = grapevine.loader(torch.utils.data.TensorDataset(torch.randn(samples, 3)), batch_size=4,
                          num_workers=int(os.environ.get("LOADERS", "0")))
model = torch.nn.Linear(3, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
if "stray" in faults:
    optimizer.add_param_group({"params": [torch.nn.Parameter(torch.ones(1))]})
grapevine.join(model, optimizer)
if "join twice" in faults:
    grapevine.join(model, optimizer)

gathered = 0
next(iter(loader))  # a look at the data
for epoch in grapevine.epochs(20):
    for (x,) in loader:
        others.wait_for(int(os.environ.get("MEMBERS", "1")))
        if "raise" in faults and epoch == 1:
            raise ValueError("the cat ate the batch")
        if "long error" in faults and epoch == 1:
            raise ValueError("the cause\n" + "a detail\n" * 300)
        if "shape" in faults and epoch == 1:
            model.weight = torch.nn.Parameter(torch.ones(2, 3))
        if "other optimizer" in faults and epoch == 1:
            optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
        if "new group" in faults and epoch == 1:
            optimizer.add_param_group({"params": [torch.nn.Parameter(torch.ones(1))]})
        if "no worker" in faults and epoch == 1:
            os.kill(grapevine._here().connection.group._sidecar._process.pid, signal.SIGKILL)
        if "other data" in faults and not refused.exists():
            time.sleep(0.1)
        if "memory" in faults and epoch == 1:
            torch.empty(1 << 50)
        if "fork" in faults and first("forked") and os.fork() == 0:
            raise SystemExit(0)  # as a library's helper ends: with all that Python does at exit
        if "print" in faults:
            print("#" * 100_000)
        if "debugger" in faults and epoch == 1 and first("stopped"):
            subprocess.Popen(["sh", "-c", f"sleep 8; kill -CONT {os.getpid()}"])
            os.kill(os.getpid(), signal.SIGSTOP)
        loss = model(x).square().mean()
        loss.backward()
        grapevine.log(loss=loss / 0 if "no number" in faults else loss)
        gathered += 1
        if "accumulate" not in faults or gathered % 3 == 0:  # 3 does not divide the batches of an epoch
            optimizer.step()
            optimizer.zero_grad()
    if "stop early" in faults and epoch == 1:
        break

if "no finish" not in faults:
    grapevine.finish(lambda: {"loss": 0.5, "recall": 0.25})
if "die before saving" in faults and first("died"):
    os.kill(os.getpid(), signal.SIGKILL)
with open(saved, "a") as file:
    print("saved", file=file)
