"""Runs a script of examples/ as it is, with a few images in place of CIFAR-10.

usage: example.py SCRIPT ARGS...
"""

import itertools
import runpy
import sys

import PIL.Image
import torch
import torchvision


class TwoColours(torch.utils.data.Dataset):
    """Each image has one colour, and is always cropped alike: with random crops, training on so few is unstable.

    The colours alternate in each batch, whatever its indices. BatchNorm's statistics would otherwise differ between
    batches, and those of the last few would decide the accuracy.
    """

    def __init__(self, folder, train, download, transform):
        self.images = [transform(PIL.Image.new("RGB", (32, 32), colour)) for colour in ("red", "cyan")]
        self.colours = itertools.cycle((0, 1))

    def __len__(self):
        return 12

    def __getitem__(self, index):
        return self.images[colour := next(self.colours)], colour


torchvision.datasets.CIFAR10 = TwoColours
torch.manual_seed(1)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
