"""Runs a script of examples/ as it is, with a few images in place of CIFAR-10.

usage: example.py SCRIPT ARGS...
"""

import runpy
import sys

import PIL.Image
import torch
import torchvision


class TwoColours(torch.utils.data.Dataset):
    """Each image has one colour, and is always cropped alike: with random crops, training on so few is unstable.

    A worker's batch needs both colours, or BatchNorm removes the colour.
    """

    def __init__(self, folder, train, download, transform):
        self.images = [transform(PIL.Image.new("RGB", (32, 32), colour)) for colour in ("red", "cyan")]

    def __len__(self):
        return 12

    def __getitem__(self, index):
        return self.images[index % 2], index % 2


torchvision.datasets.CIFAR10 = TwoColours
torch.manual_seed(1)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
