"""A user's loop under torchrun, with FSDP2 and mixed precision."""

import os

import grapevine
import setting
import torch
from gpt_task import DEVICE, Gpt, autocast
from torch.distributed.fsdp import fully_shard

rank, ranks = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
if DEVICE == "cuda":
    torch.cuda.set_device(rank % torch.cuda.device_count())
torch.distributed.init_process_group("nccl" if torch.cuda.device_count() >= ranks else "gloo")  # NCCL shares no GPU
mesh = torch.distributed.device_mesh.init_device_mesh(DEVICE, (ranks,))

task = setting.load_task()
torch.manual_seed(1)
model = Gpt(task.size).to(DEVICE)
for module in (*model.blocks, model):
    fully_shard(module, mesh=mesh)
optimizer = task.optimizer(model)
schedule = task.schedule(optimizer)
torch.manual_seed(rank)

setting.wait_for_the_others()
grapevine.join(model, optimizer, schedule)
for _ in grapevine.steps(task.size.steps):
    with autocast():
        loss = model(task.batch())
    loss.backward()
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    optimizer.step()
    schedule.step()
    optimizer.zero_grad()
grapevine.finish()
loss = task.held_out_loss(model)
if rank == 0:
    setting.write_loss(loss)
torch.distributed.destroy_process_group()
