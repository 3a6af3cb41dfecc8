"""Rounds weights to codes of 16 bits, and turns the sidecar's codes back into changes.

Each block of 32 elements has one exponent E, and a code stands for code * 2^(E - 140). For weights, E is the biased
float32 exponent of the block's largest magnitude, and at least 32. So it is 255 if the block is not finite.
"""
from __future__ import annotations

import torch

BLOCK = 32  # elements
BLOCK_BYTES = 2 * BLOCK + 1
_LEAST_EXPONENT = 32  # so that no change is a denormal number
_BIAS = 140
_FLOAT_BIAS, _FRACTION_BITS = 127, 23
_ROUNDING = 1.5 * 2**_FRACTION_BITS  # adding it leaves the nearest integer in the low bits of a small float
_SAMPLED = 1024  # elements at each end of a tensor
_COARSE, _MOST_COARSE = 2**-10, 0.25  # of the largest magnitude in a block; the share of such weights in a tensor


def are_precise(tensors: list[torch.Tensor]) -> bool:
    """Whether codes would resolve these consecutive tensors. Waits for a GPU.

    They do not where a constant such as -10000, which forbids a transition of a CRF, lies among ordinary weights.
    """
    def ends(flat: torch.Tensor) -> torch.Tensor:  # in the blocks that they have in the whole tensor
        return torch.cat([flat[:_SAMPLED], flat[max(_SAMPLED, (len(flat) - _SAMPLED) // BLOCK * BLOCK):]])

    samples = [ends(each.flatten()).float().abs().cpu() for each in tensors]
    values = torch.cat([*samples, torch.zeros(-sum(map(len, samples)) % BLOCK, device="cpu")]).view(-1, BLOCK)
    largest = values.amax(dim=1, keepdim=True)
    coarse = ((values > 0) & (values < _COARSE * largest) | (largest >= 2.0**_FLOAT_BIAS)).flatten()
    sizes = [len(each) for each in samples]
    return all(each.sum() <= _MOST_COARSE * len(each) for each in coarse[:sum(sizes)].split(sizes))


class Coder:
    """Converts between codes and the beginning of `values`, on any device. Its calls neither allocate nor wait."""

    def __init__(self, elements: int, device: torch.device) -> None:
        self.values = torch.empty(elements, dtype=torch.float32, device=device)
        self._scales, self._lows = torch.empty(2, elements // BLOCK, dtype=torch.float32, device=device)
        self._rounding = torch.empty(min(elements, 1), dtype=torch.float32, device=device).fill_(_ROUNDING)

    def encode(self, codes: torch.Tensor, exponents: torch.Tensor) -> None:
        """Overwrites `values` too."""
        values, scales, lows = self.values[:len(codes)], self._scales[:len(exponents)], self._lows[:len(exponents)]
        blocks = values.view(-1, BLOCK)
        torch.amax(blocks, dim=1, out=scales)  # on a CPU, aminmax and the maximum norm take 4 and 11 times as long
        torch.maximum(scales, torch.amin(blocks, dim=1, out=lows).neg_(), out=scales)
        bits = scales.view(torch.int32).bitwise_right_shift_(_FRACTION_BITS).bitwise_and_(255)  # NaN and 0 have signs
        exponents.copy_(bits.clamp_(min=_LEAST_EXPONENT))
        bits.sub_(_BIAS + _FLOAT_BIAS).mul_(-1 << _FRACTION_BITS)  # 2^(140 - E)
        torch.addcmul(self._rounding, blocks, scales.view(-1, 1), out=blocks)
        codes.copy_(values.view(torch.int32))  # keeps the low bits

    def decode(self, codes: torch.Tensor, exponents: torch.Tensor) -> None:
        blocks, scales = self.values[:len(codes)].view(-1, BLOCK), self._scales[:len(exponents)]
        scales.view(torch.int32).copy_(exponents).sub_(_BIAS - _FLOAT_BIAS).mul_(1 << _FRACTION_BITS)  # 2^(E - 140)
        torch.mul(codes.view(-1, BLOCK), scales.view(-1, 1), out=blocks)
