"""A user's loop. usage: own_loop.py float16 | bfloat16 | compile | killed"""

import os
import signal
import sys
import time

import grapevine
import setting
import torch
from gpt_task import DEVICE, Gpt, autocast

kind, task = sys.argv[1], setting.load_task()
torch.manual_seed(1)
model = Gpt(task.size).to(DEVICE, torch.bfloat16 if kind == "bfloat16" else torch.float32)
optimizer = task.optimizer(model)
schedule = task.schedule(optimizer)
scaler = torch.amp.GradScaler(DEVICE, enabled=kind == "float16")
forward = torch.compile(model) if kind == "compile" else model


def lose_a_worker(step):
    """The first worker dies, and the other one is slow until it has a new partner."""
    status = grapevine.status()
    if status.member == 1 and step >= task.size.steps // 4:
        os.kill(os.getpid(), signal.SIGKILL)
    if status.members == 1:
        time.sleep(0.3)


setting.wait_for_the_others()
grapevine.join(forward, optimizer, schedule, scaler)
for step in grapevine.steps(task.size.steps):
    with autocast(torch.float16 if kind == "float16" else torch.bfloat16):
        loss = forward(task.batch())
    scaler.scale(loss).backward()
    scaler.unscale_(optimizer)
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    scaler.step(optimizer)
    scaler.update()
    schedule.step()
    optimizer.zero_grad()
    grapevine.log(loss=loss)
    if kind == "killed" and setting.IN_JOB:
        lose_a_worker(step)
grapevine.finish()
setting.write_loss(task.held_out_loss(model))
