"""A user's script that trains on a stream of Hugging Face's datasets, and writes down the samples of each step.

With STOP, member 1 leaves after 20 steps or more, as at a preemption, and member 3 stops the job after 5 steps, as
Ctrl-C does. Member 1 stays until member 2 has the model: otherwise the job would begin again.
"""

import os
import pathlib
import signal
import time

import datasets
import torch

import grapevine

stream = datasets.Dataset.from_dict({"n": range(4000)}).to_iterable_dataset(num_shards=8)
batches = grapevine.share(torch.utils.data.DataLoader(stream.shuffle(seed=0, buffer_size=50), batch_size=10), 200)
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=1e-9)
grapevine.join(model, optimizer)
member, stops = grapevine.status().member, "STOP" in os.environ
for _ in grapevine.epochs(1):
    for step, batch in enumerate(batches, 1):
        model(batch["n"].float().unsqueeze(1)).mean().backward()
        optimizer.step()
        with open(os.environ["SAVED"], "a") as saved:
            saved.write("".join(f"{number}\n" for number in batch["n"].tolist()))
        pathlib.Path(f"member{member}").touch()
        if stops and member == 1 and step >= 20 and os.path.exists("member2"):
            os.kill(os.getpid(), signal.SIGTERM)
        if stops and (member, step) == (3, 5):
            keeper = pathlib.Path(f"/proc/{os.getppid()}/stat").read_text().rpartition(")")[2].split()
            os.kill(int(keeper[1]), signal.SIGINT)  # the keeper's parent is grapevine run
        if stops:  # batches must be left for the replacement and the next job
            time.sleep(0.02 if member == 1 and step < 20 else 0.5)
grapevine.finish()
