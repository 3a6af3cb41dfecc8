"""A user's script whose job ends as HOW says: "complete", "interrupt", or "sigterm" to its second worker.

Its last rank needs a while to save after an interrupt.
"""

import os
import pathlib
import signal
import subprocess
import time

import torch

import grapevine

HOW, RANK, RANKS = os.environ["HOW"], int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))

if RANKS > 1:
    torch.distributed.init_process_group("gloo")
loader = grapevine.loader(torch.utils.data.TensorDataset(torch.zeros(400, 1)), batch_size=4)
model = torch.nn.Linear(1, 1)
if RANKS > 1:
    model = torch.nn.parallel.DistributedDataParallel(model)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
grapevine.join(model, optimizer)
acts = grapevine.status().member == 2 and RANK == 0
done = pathlib.Path("done")
for _ in grapevine.epochs(100_000 if HOW == "interrupt" else 10):
    for (inputs,) in loader:
        optimizer.zero_grad()
        model(inputs).sum().backward()
        optimizer.step()
        if acts:
            acts = False
            if HOW == "interrupt":
                subprocess.Popen([os.environ["PROGRAM"], "stop", "cut"], stdout=subprocess.DEVNULL)
            elif HOW == "sigterm":
                os.kill(os.getpid(), signal.SIGTERM)
            else:
                done.touch()
        if not done.exists():  # the job lasts until then
            time.sleep(0.2)
        if grapevine.status().member == 3:
            done.touch()
try:
    grapevine.finish()
except KeyboardInterrupt:
    if RANK == RANKS - 1:
        time.sleep(1)
        pathlib.Path(os.environ["SAVED"]).write_text("saved")
    raise
