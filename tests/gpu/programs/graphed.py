"""A user's loop that replays its whole step as a CUDA graph. On a CPU it calls that step instead."""

import contextlib

import grapevine
import setting
import torch
from gpt_task import DEVICE, Gpt, autocast

WARM_UP_STEPS = 3

on_gpu, task = DEVICE == "cuda", setting.load_task()
torch.manual_seed(1)
model = Gpt(task.size).to(DEVICE)
optimizer = task.optimizer(model, torch.tensor(task.size.rate, device=DEVICE), capturable=on_gpu)
schedule = task.schedule(optimizer)
rows, graph = task.batch(), None


def train():
    optimizer.zero_grad()
    with autocast():
        loss = model(rows)
    loss.backward()
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    optimizer.step()


@contextlib.contextmanager
def on_side_stream():
    """PyTorch asks for that before a capture."""
    side = torch.cuda.Stream()
    side.wait_stream(torch.cuda.current_stream())
    with torch.cuda.stream(side):
        yield
    torch.cuda.current_stream().wait_stream(side)


setting.wait_for_the_others()
grapevine.join(model, optimizer, schedule, lr_scale="none")
for made, _ in enumerate(grapevine.steps(task.size.steps)):
    rows.copy_(task.batch())
    if on_gpu and made == WARM_UP_STEPS:
        with torch.cuda.graph(graph := torch.cuda.CUDAGraph()):
            train()
    if graph is None:
        with on_side_stream() if on_gpu else contextlib.nullcontext():
            train()
    else:
        graph.replay()
        grapevine.stepped()
    schedule.step()
grapevine.finish()
setting.write_loss(task.held_out_loss(model))
