"""A user's script that makes invalid calls. They raise the same errors in a job and outside one."""

import collections
import concurrent.futures
import http.client
import pathlib
import re
import time

import torch

import grapevine

EVERY = 16
PATIENCE = 60  # seconds until the loss is shown


class Endless(torch.utils.data.IterableDataset):
    def __iter__(self):
        while True:
            yield torch.ones(2)


def refuse(words, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except (grapevine.Error, ValueError) as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"it was not refused: {words}")


def shown():
    """The loss in the job's metrics, whose address is in what `grapevine run` prints first."""
    server = http.client.HTTPConnection(re.search(r"metrics at http://([^/]+)", pathlib.Path("output").read_text())[1])
    server.request("GET", "/metrics")
    return float(re.search(r"^grapevine_job_loss\S* (\S+)", server.getresponse().read().decode(), re.M)[1])


data = torch.utils.data.TensorDataset(torch.randn(512, 2) + 5)
refuse("does not take a sampler", grapevine.loader, data, sampler=torch.utils.data.SequentialSampler(data))
refuse("dataset must be map-style", grapevine.loader, Endless())
refuse("batch_size must be at least 1, got 0", grapevine.loader, data, batch_size=0)
refuse("the batches have no length", grapevine.share, torch.utils.data.DataLoader(Endless()))
refuse("call grapevine.join", next, grapevine.epochs(1))
model = torch.nn.Sequential(torch.nn.BatchNorm1d(2, momentum=1e-4), torch.nn.Linear(2, 1))
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
grapevine.join(model, optimizer, every=EVERY)
refuse("join() was already called", grapevine.join, model, optimizer)
refuse("for the training set before", next, grapevine.epochs(1))
refuse("must come after a loop", grapevine.finish)
batches = grapevine.share(torch.utils.data.DataLoader(data, batch_size=8, shuffle=True))
assert len(batches) == 512 / 8
refuse("already has a training set", grapevine.loader, data)

in_job = not grapevine.status().alone
sent = collections.Counter()
if in_job:
    group = grapevine._here().connection.group
    send = group.send
    group.send = lambda message, files=(): (sent.update([message["kind"]]), send(message, files))
began = time.monotonic()
steps = 0
for _ in grapevine.epochs(2):
    for (x,) in batches:
        optimizer.zero_grad()
        model(x).square().mean().backward()
        optimizer.step()
        grapevine.log(loss=0.5)
        steps += 1
        time.sleep(0.01 * in_job)  # exchanges are cheap beside such steps: without `every` there would be many
refuse("epochs() or steps() was already called", next, grapevine.epochs(1))
assert steps == 2 * 512 / 8, steps
if in_job:
    assert 1 < sent["weights"] < steps / 4, sent  # without `every` there would be one for most steps
    with concurrent.futures.ThreadPoolExecutor() as threads:
        threads.submit(refuse, "only the thread that trains", grapevine.status).result()
    while shown() != 0.5:
        assert time.monotonic() - began < PATIENCE
        time.sleep(0.1)
grapevine.finish(lambda: {"mean": model[0].running_mean.mean()})
refuse("finish() was already called", grapevine.finish)
