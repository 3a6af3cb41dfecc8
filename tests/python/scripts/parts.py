"""Four ranks shard a model in each way, and pass it through the shared buffer and through a state. Needs no sidecar."""

import contextlib
import itertools
import pathlib
import sys
import unittest.mock

import torch
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.distributed.tensor.parallel import ColwiseParallel, RowwiseParallel, parallelize_module

import grapevine
from grapevine._compat import shards
from grapevine._compat.torch import wait_for_gloo
from grapevine._optimizers.optimizer_weights import OptimizerWeights
from grapevine._sidecar import group as _group
from grapevine._weights import buffer, frozen, state

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
import rounded

torch.distributed.init_process_group("gloo")
line = init_device_mesh("cpu", (4,))
square = init_device_mesh("cpu", (2, 2), mesh_dim_names=("dp", "tp"))
group = _group.open_group(print)


def network(kind, sizes=(7, 12, 5, 1)):
    """Ranks have parts of different sizes, and of the last bias some have nothing."""
    torch.manual_seed(1)
    first, *others = (torch.nn.Linear(*each) for each in itertools.pairwise(sizes))
    model = torch.nn.Sequential(first, torch.nn.ReLU(), *others)
    if "tp" in kind:
        mesh = line if kind == "tp" else square["tp"]
        parallelize_module(model, mesh, {"0": ColwiseParallel(), "2": RowwiseParallel()})
    if "fsdp" in kind:
        fully_shard(model, mesh={"fsdp": line, "hybrid fsdp": square, "fsdp tp": square["dp"]}[kind])
    return model


def whole(tensor):
    return tensor.detach().full_tensor() if shards.is_sharded(tensor) else tensor.detach()


def flat(model):
    return torch.cat([whole(each).flatten() for each in model.state_dict().values()])


def step(model, optimizer):
    optimizer.zero_grad()
    model(torch.arange(14.0).view(2, 7)).square().mean().backward()
    optimizer.step()


def check_buffer(model, staged):
    with unittest.mock.patch.object(buffer, "needs_stage", lambda _: True) if staged else contextlib.nullcontext():
        shared = buffer.SharedBuffer([model], 0, [], group)
    before, change = flat(model), torch.arange(len(shared._flat), dtype=torch.float32)
    shared.put()
    group.meet()
    assert shared._flat.equal(before)
    group.meet()
    shared._flat.copy_(change)
    with torch.no_grad():
        model(torch.ones(2, 7))  # after which FSDP holds whole parameters
    group.meet()
    shared.load()
    shared.add()
    shared.put()
    group.meet()
    assert shared._flat.equal(before + change) and flat(model).equal(before + change)
    for first in range(0, len(change), 37):  # cuts through the ranks' rows and columns
        end, expected = min(first + 45, len(change)), flat(model)
        expected[first:end] += 1
        group.meet()
        shared._flat.fill_(1)
        group.meet()
        shared.load([[first, end]])
        shared.add()
        shared.put(ranges=[[first, end]])
        group.meet()
        assert flat(model).equal(expected) and shared._flat[first:end].equal(expected[first:end])


@rounded.small_chunks()
def check_rounded(kind):
    """Only if no ranks share a block."""
    assert buffer.SharedBuffer([network(kind)], 0, [], group).coded == (128 if kind == "plain" else 0)
    model = network(kind, (3, 128, 128, 1))  # the last layer's bias is a float
    shared = buffer.SharedBuffer([model], 0, [], group)
    assert shared.coded == len(shared._flat) - 1
    for ranges in (None, [[64, 576], [1088, 1152]], [[8000, len(shared._flat)]]):
        expected = flat(model) + rounded.add_codes(shared, ranges, group.meet)
        assert flat(model).equal(expected)
        group.meet()
        shared._flat.view(torch.uint8).fill_(rounded.UNUSED)
        shared.put(ranges=ranges, rounded=True)
        group.meet()
        rounded.check_put(shared, expected, ranges)


def check_state(kind, other):
    """A member that is sharded in another way makes the same next step."""
    models = [network(kind), network(other)]
    optimizers = [torch.optim.AdamW(each.parameters(), lr=0.1, foreach=False) for each in models]
    step(models[0], optimizers[0])
    memory = state.write_state({"optimizer": optimizers[0].state_dict()}, models[0].state_dict(), group)
    group.meet()
    objects, tensors = state.read_state(memory.map)
    state.load_models([models[1]], tensors)
    state.load_optimizer(optimizers[1], objects["optimizer"])
    for model, optimizer in zip(models, optimizers, strict=True):
        step(model, optimizer)
    torch.testing.assert_close(*map(flat, models), atol=1e-4, rtol=0)


@unittest.mock.patch.object(frozen, "_LEAST_BYTES", 0)
def check_digests(kind):
    """They do not depend on the sharding, and all ranks notice a change on one."""
    plain, sharded = frozen.FrozenTensors(group), frozen.FrozenTensors(group)
    plain.find(network("plain").state_dict(), ())
    tensors = network(kind).state_dict()
    sharded.find(tensors, ())
    assert sharded.digests == plain.digests and len(plain.digests) == 6 and not sharded.update(tensors)
    if group.ranks.rank == 3:
        shards.local(tensors["0.weight"]).add_(1)
    assert sharded.update(tensors) and plain.digests.keys() - sharded.digests.keys() == {"0.weight"}
    unequal = frozen.FrozenTensors(group)
    unequal.find({"by rank": torch.full((4,), group.ranks.rank)}, ())
    assert not unequal.digests


class Master(torch.optim.Optimizer):
    @torch.no_grad()
    def step(self):
        for each in self.param_groups[0]["params"]:
            exact = self.state[each].setdefault("exact", each.double())
            each.copy_(exact.sub_(each.grad, alpha=self.param_groups[0]["lr"]))


def check_master_weights(kind):
    """A change outlasts the next step."""
    model = network(kind)
    optimizer = Master(model.parameters(), {"lr": 0.0})
    shared = buffer.SharedBuffer([model], 0, [], group, OptimizerWeights([model], [optimizer]))
    step(model, optimizer)
    before = flat(model)
    shared._flat.fill_(1)
    group.meet()
    shared.load()
    shared.add()
    step(model, optimizer)
    torch.testing.assert_close(flat(model), before + 1)


def check_offloaded():
    """With FSDP's CPU offload, the optimiser's state is to stay off the device of the mesh."""
    parameter = next(network("fsdp").parameters())
    with unittest.mock.patch.object(type(parameter.device_mesh), "device_type", "meta"):
        copies = [shards.copy_for(parameter, torch.ones(shape)) for shape in (parameter.shape, (3,))]
    assert [(each.device.type, shards.local(each).device.type) for each in copies] == 2 * [("cpu", "cpu")]


check_offloaded()
KINDS = ["plain", "fsdp", "hybrid fsdp", "tp", "fsdp tp"]
for kind, staged in itertools.product(KINDS, (False, True)):
    check_buffer(network(kind), staged)
for kind, other in itertools.pairwise([*KINDS, "plain"]):
    check_state(kind, other)
for kind in KINDS:
    check_rounded(kind)
    check_digests(kind)
    check_master_weights(kind)
    shards.check([network(kind)])
    with unittest.TestCase().assertRaises(grapevine.Unsupported) if "tp" in kind else contextlib.nullcontext():
        shards.check_data_parallel([network(kind)])
torch.distributed.destroy_process_group()
wait_for_gloo()  # as a worker does at its exit
