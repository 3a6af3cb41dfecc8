"""Runs a script of examples/ as it is, with two images in place of CIFAR-10.

usage: example.py SCRIPT ARGS...
"""

import runpy
import sys

import PIL.Image
import torch
import torchvision


class TwoImages(torch.utils.data.Dataset):
    """Each has one colour, and is always cropped alike: with random crops, training on two images is unstable."""

    def __init__(self, folder, train, download, transform):
        self.images = [transform(PIL.Image.new("RGB", (32, 32), colour)) for colour in ("red", "cyan")]

    def __len__(self):
        return len(self.images)

    def __getitem__(self, index):
        return self.images[index], index


torchvision.datasets.CIFAR10 = TwoImages
torch.manual_seed(1)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
