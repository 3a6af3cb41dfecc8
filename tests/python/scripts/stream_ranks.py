"""Two ranks train on a stream and write down its numbers: stream_ranks.py dispatched|shards

dispatched: accelerate deals out rank 0's batches. shards: one rank has three shards, and the other one two.
"""

import os
import sys

import accelerate
import datasets
import others
import torch

import grapevine

accelerator = accelerate.Accelerator(cpu=True)
stream = datasets.Dataset.from_dict({"n": range(2000)}).to_iterable_dataset(num_shards=5)
model = torch.nn.Linear(1, 1)
model, optimizer = accelerator.prepare(model, torch.optim.SGD(model.parameters(), lr=1e-9))
if sys.argv[1] == "shards":
    loader = torch.utils.data.DataLoader(stream.shard(num_shards=2, index=accelerator.process_index), batch_size=4)
else:
    loader = accelerator.prepare(torch.utils.data.DataLoader(stream, batch_size=4))
batches = grapevine.share(loader, 75)
grapevine.join(model, optimizer)
for _ in grapevine.epochs(1):
    for batch in batches:
        others.wait_for(2)
        accelerator.backward(model(batch["n"].float().unsqueeze(1)).mean())
        optimizer.step()
        with open(os.environ["SAVED"], "a") as saved:
            saved.write("".join(f"{number}\n" for number in batch["n"].tolist()))
grapevine.finish()
