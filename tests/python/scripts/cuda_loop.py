"""A user's script with a loop of its own on a GPU, also under torchrun."""

import os

import cuda_task
import torch

import grapevine

RANKS = int(os.environ.get("WORLD_SIZE", "1"))

if RANKS > 1:
    torch.distributed.init_process_group("gloo")  # NCCL needs a GPU for each rank
model = cuda_task.Network().cuda()
wrapped = torch.nn.parallel.DistributedDataParallel(model) if RANKS > 1 else model
optimizer = torch.optim.SGD(model.parameters(), lr=cuda_task.RATE)
loader = grapevine.loader(cuda_task.SAMPLES, batch_size=cuda_task.BATCH, shuffle=True)
grapevine.join(model, optimizer)
cuda_task.wait_for_the_other_worker()
for _ in grapevine.epochs(cuda_task.EPOCHS):
    for batch in loader:
        optimizer.zero_grad()
        loss = wrapped(batch["x"].cuda(), batch["labels"].cuda())["loss"]
        loss.backward()
        optimizer.step()
        grapevine.log(loss=loss)
    if RANKS > 1:  # DistributedDataParallel relies on that
        sums = [None] * RANKS
        torch.distributed.all_gather_object(sums, [each.sum().item() for each in model.parameters()])
        assert sums[0] == sums[1], f"the ranks have different weights: {sums}"
grapevine.finish(model.accuracy)
if RANKS > 1:
    torch.distributed.destroy_process_group()
