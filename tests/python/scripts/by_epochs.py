"""A plain PyTorch loop by epochs, which step_loop_test.py converts.

Its scheduler is no LRScheduler. It saves after each epoch and not after the loop, and resumes from its own checkpoint.
"""

import math
import os
import time

import others
import torch
from saving import Saver, evaluate, last_saved, loss_of, model, optimizer

EPOCHS, SAVES = int(os.environ["LENGTH"]), True


class Cosine:
    def step(self, epoch):
        optimizer.param_groups[0]["lr"] = 0.025 * (1 + math.cos(math.pi * epoch / EPOCHS))


scheduler, saver = Cosine(), Saver(best_at=1)
first_epoch = 0 if (resumed := saver.resume()) is None else resumed + 1
scheduler.step(first_epoch)
loader = torch.utils.data.DataLoader(torch.randn(720, 4), batch_size=8, shuffle=True)
for epoch in range(first_epoch, EPOCHS):
    for x in loader:
        optimizer.zero_grad()
        loss_of(x).backward()
        optimizer.step()
        time.sleep(0.01)  # or a whole epoch could pass during one exchange on a busy machine
        saver.kill_other(epoch)
        others.wait_for(int(os.environ["MEMBERS"]))
        others.wait_for_chief(5 * epoch, 5 * (last_saved() or first_epoch), 5)
    if SAVES:
        saver.save(epoch)
    scheduler.step(epoch + 1)
print(evaluate(), model.weight)
