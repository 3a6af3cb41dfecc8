"""A user's script whose first workers all end in the middle of the job. KIND and the ranks: see sizes.py.

END says how they end: "sigterm" or "raise". It writes down each step.
"""

import os
import signal
import time

import torch

import grapevine

STEPS, MIDDLE = 60, 30
rank, ranks = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
is_first = os.environ["GRAPEVINE_POD"].endswith("-0")


class Count:
    steps = 0

    def state_dict(self):
        return {"steps": self.steps}

    def load_state_dict(self, state):
        self.steps = state["steps"]


network = model = torch.nn.Linear(4, 2)
if ranks > 1:
    torch.distributed.init_process_group("gloo")
if os.environ["KIND"] == "fsdp":
    from torch.distributed.fsdp import fully_shard

    fully_shard(model)
elif os.environ["KIND"] == "ddp":
    network = torch.nn.parallel.DistributedDataParallel(model)
optimizer, count = torch.optim.AdamW(network.parameters()), Count()
grapevine.join(network, optimizer, count)
for step in grapevine.steps(STEPS):
    optimizer.zero_grad()
    network(torch.randn(8, 4)).square().mean().backward()
    optimizer.step()
    ends = is_first and count.steps + 1 >= MIDDLE
    if ends and os.environ["END"] == "sigterm":
        os.kill(os.getpid(), signal.SIGTERM)
    count.steps += 1
    if rank == 0:
        with open(os.environ["SAVED"], "a") as saved:
            print(step, count.steps, int(optimizer.state[model.weight]["step"]), file=saved)
    if ends and os.environ["END"] == "raise":
        raise ValueError("a typo")
    time.sleep(0.05)
grapevine.finish()
if ranks > 1:
    torch.distributed.destroy_process_group()
