"""A plain PyTorch loop by steps, which step_loop_test.py converts.

It accumulates gradients, sets its rate by hand, saves when validation improves, and resumes from its own checkpoint.
"""

import os

import others
import torch
from saving import Saver, evaluate, last_saved, loss_of, model, note, optimizer

STEPS, EVERY = int(os.environ["LENGTH"]), 50
saver = Saver(best_at=100)
first_step = saver.resume() or 0
for step in range(first_step, STEPS):
    optimizer.param_groups[0]["lr"] = 0.02 * (1 - step / STEPS)
    if step % EVERY == 0:
        saver.save(step)
    optimizer.zero_grad()
    for _ in range(2):
        loss_of(torch.randn(8, 4)).backward()
    optimizer.step()
    note("steps", step, optimizer.param_groups[0]["lr"])
    others.wait_for(int(os.environ["MEMBERS"]))
    others.wait_for_chief(step + 1, (last_saved() or 0) - EVERY, EVERY + EVERY // 2)
print(evaluate(), model.weight)
saver.save(STEPS)
