"""accelerate accumulates the gradients of three batches, steps the scheduler, and resumes within the first epoch."""

import accelerate
import torch

import grapevine

torch.manual_seed(0)
accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=3)
loader = grapevine.loader(torch.randn(800, 8), batch_size=8)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.AdamW(model.parameters(), 0.1)
scheduler = torch.optim.lr_scheduler.LinearLR(optimizer, 1.0, 0.01, total_iters=180)
model, optimizer, loader, scheduler = accelerator.prepare(model, optimizer, loader, scheduler)
grapevine.join(model, optimizer, scheduler)
for epoch in grapevine.epochs(6, accumulate=3):
    for batch in accelerator.skip_first_batches(loader, 30) if epoch == 0 else loader:
        with accelerator.accumulate(model):
            accelerator.backward(torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)))
            optimizer.step()
            scheduler.step()
            optimizer.zero_grad()
        if accelerator.sync_gradients and grapevine.due(25):
            print("step", grapevine.status().step)
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.1, model.weight
assert scheduler.get_last_lr()[0] < 0.01, scheduler.get_last_lr()
