"""A script with several ranks that exits right after a collective, while gloo's threads get no processor time."""

import atexit
import os
import pathlib

import torch

import grapevine


@atexit.register  # so it runs after Grapevine's
def abort_if_gloo_is_busy():
    """Gloo itself aborts only if its thread gets to run during the shutdown."""
    if any("(pt_gloo_runloop) R" in each.read_text() for each in pathlib.Path("/proc/self/task").glob("*/stat")):
        os.abort()


torch.distributed.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(1, 1))
optimizer = torch.optim.SGD(model.parameters())
loader = grapevine.loader(torch.ones(4, 1), batch_size=2)
grapevine.join(model, optimizer)
for _ in grapevine.epochs(1):
    for x in loader:
        model(x).sum().backward()
        optimizer.step()
grapevine.finish()
with open(os.environ["SAVED"], "a") as saved:
    print(torch.distributed.get_rank(), file=saved)

cores = sorted(os.sched_getaffinity(0))
for thread in pathlib.Path("/proc/self/task").iterdir():
    os.sched_setaffinity(int(thread.name), [cores[torch.distributed.get_rank() % len(cores)]])
    if (thread / "comm").read_text() == "pt_gloo_runloop\n":
        os.sched_setscheduler(int(thread.name), os.SCHED_IDLE, os.sched_param(0))
torch.distributed.all_gather_into_tensor(torch.empty(2), torch.ones(1))
