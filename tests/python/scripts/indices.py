"""A user's script that writes down each sample that it trains on, and where it stands as it begins."""

import contextlib
import os
import pathlib
import re
import signal
import time

import torch

import grapevine


class Numbered(torch.utils.data.Dataset):
    def __len__(self):
        return 2000

    def __getitem__(self, at):
        return torch.full((4,), float(at)), at


def wait_for_members():
    """Steps are slow until a change of scale in EVENTS is done, and until BEGUN processes have begun to train.

    So members join however slowly they start.
    """
    if len(SAVED.read_text().splitlines()) < int(os.environ.get("BEGUN", "0")):
        time.sleep(0.1)
    if not SCALES:
        return
    status = grapevine.status()
    wanted = [int(members) for percent, members in SCALES if status.progress >= int(percent) / 100]
    if wanted and status.members != wanted[-1]:
        time.sleep(0.5)


def wait_for_run(epoch):
    """Steps are slow until the run has done what is due, so that the job does not end before that.

    That is a kill in EVENTS, a checkpoint by the epoch CHECKPOINT, or the stop after Ctrl-C.
    """
    kills = sum(grapevine.status().progress >= int(percent) / 100 for percent in KILLS)
    kill_is_due = kills > 0 and pathlib.Path("output").read_text().count(" lost: ") < kills
    checkpoint_is_due = epoch >= CHECKPOINT and not any(pathlib.Path("checkpoints").glob("*/*.safetensors"))
    if kill_is_due or checkpoint_is_due or interrupted:
        time.sleep(0.1)


@contextlib.contextmanager
def undivided():
    """SIGTERM waits until the block has ended. Blocking the signal would not do: another thread would take it."""
    leave, came = signal.getsignal(signal.SIGTERM), []
    signal.signal(signal.SIGTERM, lambda *_: came.append(True))
    yield
    signal.signal(signal.SIGTERM, leave)
    if came:
        os.kill(os.getpid(), signal.SIGTERM)


def note_data_epochs(batches):
    """Of each batch that the member trains on. The script's own epoch may be a later one.

    None for the extra batch of an empty epoch, whose learning rate is 0.
    """
    noted, deliver = [], batches.deliver

    def noting():
        prepared = list(batches._prepared)
        if not deliver():
            return False
        noted.append(None if batches.extra else prepared[0].epoch)
        return True

    batches.deliver = noting
    return noted


def write_down(epoch):
    """The epochs of job and scheduler, the optimizer's steps, and whose frozen tensor this is."""
    steps = optimizer.state.get(model.weight, {}).get("step", 0)
    with open(SAVED, "a") as saved:
        print(epoch, scheduler.last_epoch, int(steps), int(model.own), file=saved)


SAVED = pathlib.Path(os.environ["SAVED"])
SCALES = re.findall(r"(\d+)%:scale=(\d+)", os.environ.get("EVENTS", ""))
KILLS = re.findall(r"(\d+)%:kill=1", os.environ.get("EVENTS", ""))
CHECKPOINT = float(os.environ.get("CHECKPOINT", "inf"))
EPOCHS = int(os.environ["EPOCHS"])
torch.manual_seed(1)
loader = grapevine.loader(Numbered(), batch_size=16, shuffle=True, num_workers=int(os.environ.get("LOADERS", "0")))
model = torch.nn.Linear(4, 1)
model.own = torch.nn.Parameter(torch.tensor(float(os.getpid())), requires_grad=False)
optimizer = torch.optim.AdamW(model.parameters(), lr=1e-4)
scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, 1e-4, total_steps=EPOCHS)  # raises after so many steps
grapevine.join(model, optimizer, scheduler)
data_epochs = note_data_epochs(grapevine._here().batches)
begun = interrupted = False
with open(pathlib.Path(os.environ["TRAINED"]) / str(os.getpid()), "w", buffering=1) as trained:
    for epoch in grapevine.epochs(EPOCHS):
        if not begun:
            write_down(epoch)
            begun = True
        for step, (x, numbers) in enumerate(loader):
            if step == 20 and epoch == int(os.environ.get("INTERRUPT", "-1")):
                keeper = pathlib.Path(f"/proc/{os.getppid()}/stat").read_text().rpartition(")")[2].split()
                os.kill(int(keeper[1]), signal.SIGINT)  # as Ctrl-C: to the keeper's parent, grapevine run
                interrupted = True
            optimizer.zero_grad()
            (model(x) / 2000).square().mean().backward()
            with undivided():
                optimizer.step()
                if data_epochs[-1] is not None:
                    trained.write("".join(f"{data_epochs[-1]} {number}\n" for number in numbers.tolist()))
            wait_for_members()
            wait_for_run(epoch)
        scheduler.step()
grapevine.finish()
