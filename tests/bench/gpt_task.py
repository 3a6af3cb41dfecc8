"""A GPT in the usual shape, with its text, optimiser and schedule, for gpt.py and the check of a GPU machine."""

import json
import math
import os
import pathlib
import time
from collections.abc import Callable
from typing import NamedTuple

import torch
import torch.nn.functional as F
from torch import nn

import gpt_text
from grapevine._job import note_loop

DEVICE = "cuda" if torch.cuda.is_available() else "cpu"
HEAD_WIDTH = 64
HELD_OUT_BATCHES = 64
BYTES_PER_TOKEN = 4  # a little more than the text has
LEAST_TEXT = 8_000_000  # bytes


class Size(NamedTuple):
    layers: int
    width: int
    vocabulary: int
    length: int  # of a sequence
    rows: int  # sequences in the batch of one process
    steps: int  # of one process
    rate: float


SIZES = {"large": Size(12, 768, 32768, 1024, 8, 400, 6e-4),  # 111 M weights
         "medium": Size(6, 384, 8192, 256, 16, 200, 1e-3),  # 14 M
         "small": Size(4, 256, 8192, 128, 4, 400, 1e-3),  # 5 M
         "tiny": Size(1, 64, 512, 32, 4, 100, 3e-3)}  # for a rehearsal


class Block(nn.Module):
    def __init__(self, width: int) -> None:
        super().__init__()
        self.norm1, self.norm2 = nn.LayerNorm(width, bias=False), nn.LayerNorm(width, bias=False)
        self.qkv, self.out = nn.Linear(width, 3 * width, bias=False), nn.Linear(width, width, bias=False)
        self.up, self.down = nn.Linear(width, 4 * width, bias=False), nn.Linear(4 * width, width, bias=False)

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        q, k, v = self.qkv(self.norm1(x)).unflatten(2, (3, -1, HEAD_WIDTH)).permute(2, 0, 3, 1, 4).unbind()
        x = x + self.out(F.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        result: torch.Tensor = x + self.down(F.gelu(self.up(self.norm2(x))))
        return result


class Gpt(nn.Module):
    """Its output layer is tied to the embedding."""

    def __init__(self, size: Size) -> None:
        super().__init__()
        self.tokens, self.positions = nn.Embedding(size.vocabulary, size.width), nn.Embedding(size.length, size.width)
        self.blocks = nn.Sequential(*(Block(size.width) for _ in range(size.layers)))
        self.norm = nn.LayerNorm(size.width, bias=False)
        for name, weight in self.named_parameters():
            if weight.ndim == 2:
                is_residual = name.endswith(("out.weight", "down.weight"))
                nn.init.normal_(weight, std=0.02 / math.sqrt(2 * size.layers if is_residual else 1))

    def forward(self, rows: torch.Tensor) -> torch.Tensor:
        """The mean loss."""
        x = self.norm(self.blocks(self.tokens(rows[:, :-1]) + self.positions.weight))
        logits = F.linear(x, self.tokens.weight).flatten(0, 1)
        return F.cross_entropy(logits.float(), rows[:, 1:].flatten())


def autocast(dtype: torch.dtype = torch.bfloat16) -> torch.autocast:
    """Only on a GPU. A CUDA graph allows no cache."""
    return torch.autocast(DEVICE, dtype, enabled=DEVICE == "cuda", cache_enabled=False)


def prepare(folder: pathlib.Path, size: Size, processes: int) -> int:
    """Writes what `Task` reads, with text for so many processes if there is that much. Returns the tokens to train."""
    wanted = max(LEAST_TEXT, BYTES_PER_TOKEN * processes * size.steps * size.rows * size.length)
    train, held_out = gpt_text.tokens(pathlib.Path(torch.__file__).parents[1], wanted, size.vocabulary)
    (folder / "train").write_bytes(train)
    (folder / "held_out").write_bytes(held_out)
    (folder / "size.json").write_text(json.dumps(size))
    return len(train) // 2


class Task:
    def __init__(self, folder: str) -> None:
        self.size = Size(*json.loads(pathlib.Path(folder, "size.json").read_text()))
        self.train, self._held_out = (
            torch.frombuffer(bytearray(pathlib.Path(folder, name).read_bytes()), dtype=torch.int16).to(DEVICE)
            .unfold(0, self.size.length + 1, 1) for name in ("train", "held_out"))  # a row begins at each token

    def optimizer(self, model: nn.Module, rate: float | torch.Tensor | None = None,
                  capturable: bool = False) -> torch.optim.AdamW:
        groups = [{"params": [each for each in model.parameters() if each.ndim == 2], "weight_decay": 0.1},
                  {"params": [each for each in model.parameters() if each.ndim < 2], "weight_decay": 0.0}]
        return torch.optim.AdamW(groups, self.size.rate if rate is None else rate, betas=(0.9, 0.95), fused=True,
                                 capturable=capturable)

    def schedule(self, optimizer: torch.optim.Optimizer) -> torch.optim.lr_scheduler.LambdaLR:
        """A warm-up, and a cosine down to a tenth."""
        steps = self.size.steps
        return torch.optim.lr_scheduler.LambdaLR(
            optimizer, lambda step: min((step + 1) / (0.1 * steps), 0.55 + 0.45 * math.cos(math.pi * step / steps)))

    def batch(self) -> torch.Tensor:
        return self.train[torch.randint(len(self.train), (self.size.rows,), device=DEVICE)].long()

    def samples(self, count: int) -> list[torch.Tensor]:
        """For a DataLoader: rows on the CPU, evenly spread over the text."""
        return list(self.train[::len(self.train) // count][:count].long().cpu())

    @torch.no_grad()
    def held_out_loss(self, forward: Callable[[torch.Tensor], torch.Tensor]) -> float:
        count = HELD_OUT_BATCHES * self.size.rows
        batches = self._held_out[::len(self._held_out) // count][:count].long().split(self.size.rows)
        with autocast():
            return sum(float(forward(each)) for each in batches) / len(batches)


def wait_for_all(processes: int) -> None:
    """Until so many have called it in the current folder, so that none trains alone while another imports PyTorch."""
    note_loop()  # the others may run the top of the script
    pathlib.Path(f"ready-{os.getpid()}").touch()
    while len(list(pathlib.Path().glob("ready-*"))) < processes and not os.path.exists("failed"):
        time.sleep(0.01)
