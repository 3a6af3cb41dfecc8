"""The sidecar's view of a shared buffer in rounded form, computed in float64 from the format's definition."""

import unittest.mock

import torch

from grapevine._weights import buffer

UNUSED = 0x55  # a byte that a hand-over should leave as it is


def small_chunks():
    return unittest.mock.patch.multiple(buffer, CHUNK=64, LEAST_CODED=64)


def encoded(values):
    blocks = values.view(-1, 32)
    exponents = (blocks.view(torch.int32) >> 23 & 255).amax(dim=1).clamp(min=32)
    codes = (blocks.double() * 2.0 ** (140 - exponents.double())[:, None]).round()
    return codes.flatten().nan_to_num(0, 0, 0).short(), exponents.byte()


def decoded(codes, exponents):
    return (codes.double() * 2.0 ** (exponents.double() - 140).repeat_interleave(32)).float()


def random_codes(elements, least=120, most=127):
    return torch.randint(-2**15, 2**15, (elements,)).short(), torch.randint(least, most + 1, (elements // 32,)).byte()


def fields(memory, coded):
    """The codes, the exponents and the floats among these bytes."""
    return (memory[:2 * coded].view(torch.int16), memory[2 * coded:2 * coded + coded // 32],
            memory[4 * coded:].view(torch.float32))


def add_codes(shared, ranges, meet=lambda: None):
    """Adds random changes in these ranges, and returns them for the whole model."""
    codes, exponents, floats = fields(shared._flat.view(torch.uint8), shared.coded)
    changes = *random_codes(shared.coded), torch.randn(len(floats))
    meet()
    for field, values in zip((codes, exponents, floats), changes, strict=True):
        field.copy_(values)
    meet()
    shared.load(ranges)
    shared.add()
    inside = torch.tensor([ranges is None or any(first <= at < end for first, end in ranges)
                           for at in range(len(shared._flat))])
    return torch.cat([decoded(*changes[:2]), changes[2]]) * inside


def check_put(shared, weights, ranges):
    """The buffer has these ranges of the weights, and all its other bytes are UNUSED."""
    coded, expected = shared.coded, torch.full((shared._flat.nbytes,), UNUSED, dtype=torch.uint8)
    codes, exponents, floats = fields(expected, coded)
    for first, end in [(0, len(weights))] if ranges is None else ranges:
        low, high = min(first, coded), min(end, coded)
        codes[low:high], exponents[low // 32:high // 32] = encoded(weights[low:high])
        floats[first - low:end - high] = weights[coded:][first - low:end - high]
    assert shared._flat.view(torch.uint8).equal(expected), ranges
