"""A user's script with batches of its own: KIND says which. It writes down what it trains on."""

import os
import pathlib
import time

import others
import torch

import grapevine


class Groups(torch.utils.data.Sampler):
    """100 batches, in another order in each epoch. The samples of each belong together."""

    def __init__(self):
        self.generator = torch.Generator().manual_seed(3)

    def __len__(self):
        return 100

    def __iter__(self):
        for group in torch.randperm(100, generator=self.generator).tolist():
            yield range(10 * group, 10 * group + 10)


class Numbers(torch.utils.data.IterableDataset):
    """A stream of 1,000 samples that can be divided, as Hugging Face's."""

    def __init__(self, shards):
        self.shards = shards

    @property
    def num_shards(self):
        return len(self.shards)

    def shard(self, num_shards, index):
        return Numbers(self.shards[index::num_shards])

    def __iter__(self):
        for shard in self.shards:
            for number in shard:
                yield torch.tensor(number)


length = None
if os.environ["KIND"] == "groups":
    own = torch.utils.data.DataLoader(torch.arange(1000), batch_sampler=Groups(), num_workers=1,
                                      multiprocessing_context="fork")
else:
    shards = int(os.environ["KIND"])
    own = torch.utils.data.DataLoader(Numbers(torch.arange(1000).chunk(shards)), batch_size=10)
    length = 50
batches = grapevine.share(own, length)
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=1e-9)
grapevine.join(model, optimizer)
seen = []
for _ in grapevine.epochs(int(os.environ["EPOCHS"])):
    for numbers in batches:
        others.wait_for(2)
        time.sleep(0.02)  # so that both train about as many batches
        assert numbers.diff().eq(1).all(), numbers
        optimizer.zero_grad()
        model(numbers.float().unsqueeze(1)).mean().backward()
        optimizer.step()
        seen += numbers.tolist()
pathlib.Path(os.environ["TRAINED"], str(os.getpid())).write_text("\n".join(map(str, seen)))
grapevine.finish()
