"""A user's script that does all at once what few do: two models in turns, schedulers of all kinds, own carry."""

import os

import numpy
import others
import torch

import grapevine

EPOCHS = 6


class Memory:
    """Something of the script's own that has a state."""

    def __init__(self):
        self.values = numpy.zeros(3)

    def state_dict(self):
        return {"values": self.values, "count": numpy.int64(3), "odd": 1j}

    def load_state_dict(self, state):
        assert state["count"] == 3 and isinstance(state["values"], numpy.ndarray), state
        self.values = state["values"]


torch.manual_seed(1)
data = torch.utils.data.TensorDataset(torch.randn(2400, 2) * 0.3 + 2)
loader = grapevine.loader(data, batch_size=8, shuffle=True, in_order=False)
generator = torch.nn.Sequential(torch.nn.Linear(2, 16), torch.nn.ReLU(), torch.nn.Linear(16, 2))
generator.register_buffer("nothing", torch.empty(0))
critic = torch.nn.Sequential(torch.nn.Linear(2, 16), torch.nn.ReLU(), torch.nn.Linear(16, 1))
optimizers = [torch.optim.Adam(model.parameters(), lr=0.002) for model in (generator, critic)]
per_batch = torch.optim.lr_scheduler.OneCycleLR(optimizers[0], 0.002, total_steps=EPOCHS * len(loader))
per_epoch = torch.optim.lr_scheduler.ChainedScheduler([torch.optim.lr_scheduler.StepLR(optimizers[1], 2, 0.5)])
grapevine.join([generator, critic], optimizers, per_batch, per_epoch, Memory(), every=1)

judge = torch.nn.functional.binary_cross_entropy_with_logits
seen = []
for _ in grapevine.epochs(EPOCHS):
    for (real,) in loader:
        others.wait_for(3)
        fake = generator(torch.randn(len(real), 2))
        optimizers[1].zero_grad()
        right, wrong = critic(real), critic(fake.detach())
        (judge(right, torch.ones_like(right)) + judge(wrong, torch.zeros_like(wrong))).backward()
        optimizers[1].step()  # an exchange between forward and backward of the generator
        optimizers[0].zero_grad()
        judged = critic(fake)
        judge(judged, torch.ones_like(judged)).backward()
        optimizers[0].step()
        per_batch.step()
    per_epoch.step()
    seen.append(sum(len(real) for (real,) in loader))  # once more, to look at a process's part of it
assert set(seen) == {800}, seen


def evaluate():
    mean = torch.cat([real for (real,) in loader]).mean()
    return {"mean": mean, **{f"number {i}": i for i in range(2000)}}


grapevine.finish(evaluate)
with open(os.environ["SAVED"], "a") as saved:
    print(per_batch.last_epoch, file=saved)
