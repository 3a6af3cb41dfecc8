"""A user's script for one process, for DistributedDataParallel or for FSDP2: see sizes.py.

It writes down each sample that its member trains on. FAULT: what rank 1 of one member does at its 20th step.
"""

import json
import os
import pathlib
import signal
import time

import torch

import grapevine

KIND, BATCH, EPOCHS = os.environ["KIND"], int(os.environ["BATCH"]), int(os.environ["EPOCHS"])
FAULT, TRAINED = os.environ.get("FAULT"), pathlib.Path(os.environ["TRAINED"])
rank, ranks = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
torch.manual_seed(1)
x = torch.randn(2500, 7)
y = (x @ torch.randn(7, 3)).argmax(1)
data = torch.utils.data.TensorDataset(x[:2000], y[:2000], torch.arange(2000))
model = torch.nn.Sequential(torch.nn.Linear(7, 13), torch.nn.ReLU(), torch.nn.Linear(13, 3))
model.own = torch.nn.Parameter(torch.full((3,), float(os.getppid() if ranks > 1 else os.getpid())), requires_grad=False)
network = model
if ranks > 1:
    torch.distributed.init_process_group("gloo")
if KIND == "fsdp":
    from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import checkpoint_wrapper
    from torch.distributed.fsdp import fully_shard

    model[2] = checkpoint_wrapper(model[2])
    for part in (model[0], model):
        fully_shard(part)
elif KIND == "ddp":
    network = torch.nn.parallel.DistributedDataParallel(model)
if os.environ.get("SHARE") == "seeds":
    torch.manual_seed(rank)
    loader = grapevine.share(torch.utils.data.DataLoader(data, BATCH, shuffle=True))
elif "SHARE" in os.environ:
    sampler = torch.utils.data.DistributedSampler(data) if ranks > 1 else torch.utils.data.RandomSampler(data)
    loader = grapevine.share(torch.utils.data.DataLoader(data, BATCH, sampler=sampler))
else:
    loader = grapevine.loader(data, BATCH, shuffle=True, num_workers=int(os.environ.get("LOADERS", "0")))
optimizer = torch.optim.AdamW(network.parameters(), lr=0.02)
planned = EPOCHS * len(loader)
scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, planned)
grapevine.join(network, optimizer, scheduler, every=1)
if rank == 0:
    print("member", grapevine.status().member)


def whole(tensor):
    return tensor.full_tensor() if hasattr(tensor, "full_tensor") else tensor


def of_all_ranks(value):
    values = [value] * ranks
    if ranks > 1:
        torch.distributed.all_gather_object(values, value)
    return values


def write_down(file, *lines):
    if rank == 0:
        with open(file, "a") as opened:
            opened.write("".join(f"{line}\n" for line in lines))


def both_have_taken_part():
    """Whether two members have each trained on more than 200 samples, and have exchanged more than 10 times."""
    return (grapevine.status().exchanges > 10
            and sum(file.read_text().count("\n") > 200 for file in TRAINED.iterdir()) >= 2)


def fail():
    try:
        pathlib.Path("failed").touch(exist_ok=False)
    except FileExistsError:
        return
    if FAULT == "raise":
        raise ValueError("a broken sample")
    os.kill(os.getppid() if FAULT == "notice" else os.getpid(), signal.SIGKILL if FAULT == "kill" else signal.SIGTERM)


def evaluate():
    with torch.no_grad():
        return (model(x[2000:]).argmax(1) == y[2000:]).float().mean()


steps, assigned = 0, getattr(grapevine._here(), "batches", None)
data_epochs = []
if assigned is not None:  # the script's own epoch may be a later one than that of its batch
    deliver = assigned.deliver

    def noting():
        data_epochs[:] = [draw.epoch for draw in assigned._prepared][:1]
        return deliver()

    assigned.deliver = noting

for epoch in grapevine.epochs(EPOCHS):
    if steps == 0:
        state = optimizer.state.get(model[0].weight, {})
        write_down("began", json.dumps({"own": whole(model.own.detach()).tolist(), "steps": int(state.get("step", 0))}))
    for inputs, labels, numbers in loader:
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(network(inputs), labels)
        loss.backward()
        trained = set().union(*of_all_ranks(numbers.tolist()))
        if not (assigned and assigned.extra):  # the batch of an empty epoch, whose learning rate is 0
            write_down(TRAINED / str(os.getpid()), *(f"{(data_epochs or [epoch])[0]} {each}" for each in trained))
        optimizer.step()
        scheduler.step()
        grapevine.log(loss=loss)
        steps += 1
        if FAULT and rank == 1 and steps == 20:
            fail()
        members = int(os.environ.get("MEMBERS", "1"))
        if rank == 0 and assigned and len(pathlib.Path("began").read_text().splitlines()) < members:
            time.sleep(0.2)  # however slowly the others start
            assert grapevine.status().member > 0  # on one rank only
        elif rank == 0 and assigned and members == 2 and not both_have_taken_part():
            time.sleep(0.05)  # however much slower the other one is
    if grapevine.turn():
        assert len(set(of_all_ranks((epoch, grapevine.status())))) == 1
        evaluate()  # after which FSDP holds whole parameters

grapevine.finish(evaluate)
weights = {name: whole(tensor) for name, tensor in model.state_dict().items()}
if rank == 0:
    torch.save(weights, "model.pt")
write_down(os.environ["SAVED"], json.dumps({"ranks": ranks, "scheduled": scheduler.last_epoch / scheduler.T_max,
                                            "own_schedule": scheduler.T_max == planned}))
if ranks > 1:
    torch.distributed.destroy_process_group()
