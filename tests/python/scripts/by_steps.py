"""A loop by steps that accumulates gradients, sets its rate by hand and resumes from its own checkpoint.

STEPS: of the whole training. KILL_AT: the step at which the chief is killed while it saves.
"""

import json
import os
import pathlib
import signal

import others
import torch

import grapevine

STEPS, EVERY = int(os.environ["STEPS"]), 50
torch.manual_seed(0)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0)
first_step, latest = 0, pathlib.Path("latest.pt")
if latest.exists():
    checkpoint = torch.load(latest)
    model.load_state_dict(checkpoint["model"])
    first_step = checkpoint["step"]


def loss_of(x):
    return (model(x) - x.sum(1, keepdim=True)).square().mean()


def note(file, value):
    with open(file, "a") as lines:
        print(json.dumps(value), file=lines)


def save(step):
    torch.save({"model": model.state_dict(), "step": step}, "writing.pt")
    if str(step) == os.environ.get("KILL_AT") and not pathlib.Path("killed").exists():
        pathlib.Path("killed").touch()
        os.kill(os.getpid(), signal.SIGKILL)
    os.replace("writing.pt", latest)
    note(os.environ["SAVED"], step)


def last_saved():
    saved = pathlib.Path(os.environ["SAVED"])
    return int((saved.read_text().split() or [0])[-1]) if saved.exists() else 0


grapevine.join(model, optimizer)
for step in grapevine.steps(STEPS, start=first_step):
    optimizer.param_groups[0]["lr"] = 0.02 * (1 - step / STEPS)
    if grapevine.due(EVERY):
        save(step)
    optimizer.zero_grad()
    for _ in range(2):
        loss_of(torch.randn(8, 4)).backward()
    optimizer.step()
    note("steps", step)
    others.wait_for(int(os.environ["MEMBERS"]))
    others.wait_for_chief(step + 1, last_saved() - EVERY, EVERY + EVERY // 2)
grapevine.finish(lambda: {"loss": loss_of(torch.randn(100, 4)).item()})
save(STEPS)
