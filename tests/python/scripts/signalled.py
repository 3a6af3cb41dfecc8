"""Each sample of each epoch has a weight of its own, which its step raises by 1, so the model counts its training.

usage: signalled.py WHOM:SAMPLE...    sends SIGTERM to the "run", its "scripts" or "all" its processes, once each, while
that sample's gradient is accumulated. The numbers of the samples are in ascending order.
"""

import contextlib
import os
import pathlib
import signal
import sys
import time

import torch

import grapevine

EPOCHS, SAMPLES, ACCUMULATED = 3, 40, 4
MARKS = pathlib.Path(os.environ["TRAINED"])


def parent_of(process):
    with contextlib.suppress(OSError):
        return int(pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[1])


def send(whom):
    parents = {int(each): parent_of(each) for each in os.listdir("/proc") if each.isdigit()}
    processes = [parent_of(os.getppid())]  # the run
    for each in processes:
        processes += [child for child, parent in parents.items() if parent == each]
    chosen = {"run": processes[:1], "all": processes,
              "scripts": [each for each in processes if (MARKS / str(each)).exists()]}[whom]
    for each in sorted(chosen, key=os.getpid().__eq__):
        with contextlib.suppress(ProcessLookupError):
            os.kill(each, signal.SIGTERM)


(MARKS / str(os.getpid())).touch()
model = torch.nn.ParameterList([torch.zeros(EPOCHS * SAMPLES)])
optimizer = torch.optim.SGD(model.parameters(), lr=1)
loader = grapevine.loader(range(SAMPLES), num_workers=1)
grapevine.join(model, optimizer, lr_scale="none")
moments = [each for each in sys.argv[1:] if not (MARKS / each).exists()][:1]
for epoch in grapevine.epochs(EPOCHS, accumulate=ACCUMULATED):
    for number, batch in enumerate(loader, 1):
        (-model[0][sample := epoch * SAMPLES + int(batch)]).backward()
        for moment in (each for each in moments if each.endswith(f":{sample}")):
            (MARKS / moment).touch()
            send(moment.partition(":")[0])
        time.sleep(0.05)
        if number % ACCUMULATED == 0:
            optimizer.step()
            optimizer.zero_grad()
grapevine.finish()
with open(os.environ["SAVED"], "w") as file:
    print(*(round(each * grapevine.status().world_size, 2) for each in model[0].tolist()), file=file)
