"""Makes a program of the comparison one for DDP. Outside a job the package already gives each rank its own samples."""

import importlib
import itertools
import os

import torch
import torch.distributed as dist

import grapevine

RANK, SIZE = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])


class OwnBatches:
    """Every SIZE-th batch. The first ones fill the last step up."""

    def __init__(self, batches, endless):
        self._batches, self._endless = batches, endless

    def __len__(self):
        return -(-len(self._batches) // SIZE)

    def __iter__(self):
        passes = (batch for _ in itertools.count() for batch in self._batches)
        return itertools.islice(passes, RANK, None if self._endless else len(self) * SIZE, SIZE)


def average(parameter):
    gradient = parameter.grad.to_dense()
    dist.all_reduce(torch.view_as_real(gradient) if gradient.is_complex() else gradient)
    parameter.grad = gradient / SIZE


def convert_own_loop():
    join, share = grapevine.join, grapevine.share

    def join_ranks(models, *more, **options):
        for model in models if isinstance(models, list) else [models]:
            for each in model.parameters():
                each.register_post_accumulate_grad_hook(average)
        join(models, *more, **options)

    dist.init_process_group("gloo")
    grapevine.join = join_ranks
    grapevine.share = lambda batches, length=None: share(OwnBatches(batches, length is not None), length)


def convert(source):
    """The Trainer and accelerate find torchrun's ranks by themselves."""
    if "import lightning" in source:
        trainer = importlib.import_module("lightning").Trainer
        begin = trainer.__init__
        trainer.__init__ = lambda own, **options: begin(own, devices=SIZE, strategy="ddp_find_unused_parameters_true",
                                                        **options)
    elif "import grapevine" in source and "import accelerate" not in source:
        convert_own_loop()
