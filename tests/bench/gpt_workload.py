"""Trains the GPT as a user would, with autocast, clipping and fused AdamW. Writes its results into the current folder.

usage: gpt_workload.py MODE TASK PROCESSES SEED

  ddp    one process adds up the gradients of so many batches, which is what DistributedDataParallel computes
  apart  one of so many processes that never exchange; it makes only enough steps to time them
  job    one of so many workers under `grapevine run`
"""

import json
import os
import pathlib
import sys
import time

import torch

import grapevine
from gpt_task import DEVICE, Gpt, Task, autocast, wait_for_all

LOG_EVERY = 10  # steps between two waits for the loss


def now() -> float:
    if DEVICE == "cuda":
        torch.cuda.synchronize()
    return time.monotonic()


def train(mode: str, task: Task, processes: int, seed: int) -> None:
    torch.manual_seed(seed)
    with torch.device(DEVICE):
        model = Gpt(task.size)
    optimizer = task.optimizer(model)
    schedule = task.schedule(optimizer)
    steps = task.size.steps // 4 if mode == "apart" else task.size.steps
    passes = processes if mode == "ddp" else 1

    def backward() -> torch.Tensor:
        with autocast():
            loss: torch.Tensor = model(task.batch()) / passes
        loss.backward()
        return loss

    backward()  # loads the kernels
    optimizer.zero_grad()
    if mode != "ddp":
        wait_for_all(processes)
    grapevine.join(model, optimizer, schedule)
    marks, times = [steps // 4, steps * 9 // 10], []  # all processes train between these steps
    for made, step in enumerate(grapevine.steps(steps)):
        if marks and step >= marks[0]:
            del marks[0]
            times.append((now(), made))
            if not marks:
                seconds = (times[1][0] - times[0][0]) / (times[1][1] - times[0][1])
                pathlib.Path(f"step-{os.getpid()}.json").write_text(json.dumps(seconds))
        for _ in range(passes):
            loss = backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        schedule.step()
        optimizer.zero_grad()
        if made % LOG_EVERY == 0:
            grapevine.log(loss=loss.item())
    grapevine.finish()
    if mode != "apart":
        pathlib.Path("loss.json").write_text(json.dumps(task.held_out_loss(model)))


if __name__ == "__main__":
    train(sys.argv[1], Task(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4]))
