#!/usr/bin/env python3
"""Compares outer steps and rare exchanges with AllReduce: a small transformer learns a text.

usage: PYTHONPATH=worker/python tests/bench/outer.py [OPTIONS]    in an environment with PyTorch

All members are in this process and make their steps in turns, with the package's own outer step. As in a job, they get
what an exchange has changed two steps after it began. AllReduce is one model that learns from the
batches of all. Both see as many characters, and both learning rates grow with the root of the number of members.
"""

import argparse
import math
import pathlib
import pydoc_data.topics
import random
import statistics

import torch

import grapevine
from grapevine import _box, _outer

BITS = {"Float32": 32, "Delta4": 4, "Delta3": 3}
BLOCK = 256  # weights with one scale
FIRST_SCALE = 60


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--text", type=pathlib.Path, help="any text; by default what Python's help() says")
    parser.add_argument("--members", type=int, default=8)
    parser.add_argument("--exchanges", nargs="+", default=["10:Delta3", "40:Delta3"], metavar="EVERY:ENCODING",
                        help=f"steps from one exchange to the next, and one of {', '.join(BITS)}")
    parser.add_argument("--late", type=int, default=2, help="steps until an exchange has changed the weights")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--steps", type=int, default=4000, help="of each member")
    parser.add_argument("--batch", type=int, default=8, help="of each member")
    parser.add_argument("--width", type=int, default=48)
    parser.add_argument("--layers", type=int, default=2)
    parser.add_argument("--context", type=int, default=32, help="characters")
    parser.add_argument("--rate", type=float, default=0.003, help="of AdamW, for one process")
    parser.add_argument("--outer-lr", type=float, default=grapevine.Nesterov().lr)
    parser.add_argument("--momentum", type=float, default=0.7, help="of the outer step")
    return parser.parse_args()


class Transformer(torch.nn.Module):
    def __init__(self, alphabet):
        super().__init__()
        width = options.width
        self.characters = torch.nn.Embedding(alphabet, width)
        self.positions = torch.nn.Embedding(options.context, width)
        layer = torch.nn.TransformerEncoderLayer(width, 4, 4 * width, dropout=0, batch_first=True, norm_first=True)
        self.layers = torch.nn.TransformerEncoder(layer, options.layers, enable_nested_tensor=False)
        self.out = torch.nn.Linear(width, alphabet)
        self.mask = torch.nn.Transformer.generate_square_subsequent_mask(options.context)

    def forward(self, x):
        return self.out(self.layers(self.characters(x) + self.positions.weight, mask=self.mask, is_causal=True))


class Text:
    def __init__(self):
        text = options.text.read_text() if options.text else "\n".join(pydoc_data.topics.topics.values())
        alphabet = {character: number for number, character in enumerate(sorted(set(text)))}
        characters = torch.tensor([alphabet[character] for character in text])
        self.alphabet = len(alphabet)
        self.train, self.test = characters.split([len(text) * 9 // 10, len(text) - len(text) * 9 // 10])

    def loss(self, model, part, size, generator):
        """On so many pieces of the text at random."""
        first = torch.randint(len(part) - options.context, (size, 1), generator=generator)
        pieces = part[first + torch.arange(options.context + 1)]
        return torch.nn.functional.cross_entropy(model(pieces[:, :-1]).flatten(0, 1), pieces[:, 1:].flatten())


class Member:
    def __init__(self, text, batch, seed, number):
        torch.manual_seed(seed)
        self.text, self.batch = text, batch
        self.generator = torch.Generator().manual_seed(100 * (seed - 1) + number)
        self.model = Transformer(text.alphabet)
        self.optimizer = torch.optim.AdamW(self.model.parameters(), lr=options.rate * math.sqrt(options.members))
        self.schedule = torch.optim.lr_scheduler.LambdaLR(self.optimizer, lambda step: min(1, (step + 1) / 100) * (
            0.55 + 0.45 * math.cos(math.pi * step / options.steps)))
        self.scales = torch.full((math.ceil(len(self.weights()) / BLOCK), 1), FIRST_SCALE)

    def step(self):
        self.optimizer.zero_grad()
        self.text.loss(self.model, self.text.train, self.batch, self.generator).backward()
        self.optimizer.step()
        self.schedule.step()

    def weights(self):
        return torch.nn.utils.parameters_to_vector(self.model.parameters()).detach()

    @torch.no_grad()
    def add(self, change):
        """Returns the change by tensors."""
        own = list(self.model.parameters())
        parts = change.split([each.numel() for each in own])
        parts = [part.view_as(each) for each, part in zip(own, parts, strict=True)]
        for each, part in zip(own, parts, strict=True):
            each += part
        return parts


def all_reduce(text, seed):
    member = Member(text, options.batch * options.members, seed, 0)
    for _ in range(options.steps):
        member.step()
    return member.model


def difference(one, other, bits):
    """`other` less `one`, as both get it from the wire. The rules are those of worker/wire/delta.cc."""
    own, peer = one.weights(), other.weights()
    if bits == 32:
        return peer - own
    half = 2 ** (bits - 1)
    scales = torch.maximum(one.scales, other.scales)
    step = 2 ** (scales / 4 - 24) / half
    shift = torch.rand(len(scales), BLOCK)
    mine, theirs = (torch.floor(torch.nn.functional.pad(each, (0, -len(each) % BLOCK)).view(-1, BLOCK) / step + shift)
                    for each in (own, peer))
    codes = torch.remainder(theirs - mine + half, 2 * half) - half
    at_edge, not_zero, beyond_one = (each.sum(1, keepdim=True)
                                     for each in (codes.abs() >= 0.75 * half, codes != 0, codes.abs() > 1))
    codes = torch.where(codes == -half, 0, codes)
    mean = codes.abs().mean(1, keepdim=True)
    change = torch.where(mean == 0, -1, (4 * (7.5 * mean / half).log2()).round().clamp(min=-4))
    several = at_edge > 2
    for holds, least in ((beyond_one > 0, -1), (at_edge > 0, 0), (several, 1), (several & (10 * at_edge > not_zero), 4),
                         ((at_edge > 4) & (4 * at_edge > not_zero), 12)):
        change = torch.where(holds, change.clamp(min=least), change)
    one.scales = other.scales = (scales + change).clamp(0, 255)
    return (codes * step).flatten()[:len(own)]


def by_gossip(text, seed, every, bits):
    members = [Member(text, options.batch, seed, number) for number in range(options.members)]
    rule = grapevine.Nesterov(options.outer_lr, options.momentum)
    outers = [_outer.OuterStep(rule, every, _box.places([member.model])) for member in members]
    choose, changes = random.Random(seed), {}
    for step in range(1, options.steps + 1):
        for member, outer in zip(members, outers, strict=True):
            member.step()
            outer.note_step()
        for number, change in changes.pop(step, []):
            for anchor, part in zip(outers[number].anchors, members[number].add(change), strict=False):
                anchor.add_(part)
        if step % every == 0:
            order = choose.sample(range(len(members)), len(members))
            for one, other in zip(order[::2], order[1::2], strict=False):
                half = difference(members[one], members[other], bits) / 2
                changes.setdefault(step + options.late, []).extend([(one, half), (other, -half)])
    mean = torch.stack([member.weights() for member in members]).mean(0)  # as at the end of a job
    members[0].add(mean - members[0].weights())
    return members[0].model


@torch.no_grad()
def mean_loss(name, text, train):
    """On held-out text, over the seeds."""
    losses = []
    for seed in options.seeds:
        with torch.enable_grad():
            model = train(seed).eval()
        generator = torch.Generator().manual_seed(1)
        losses.append(statistics.mean(text.loss(model, text.test, 100, generator).item() for _ in range(50)))
        print(f"{name}, seed {seed}: loss {losses[-1]:.4f}", flush=True)
    return statistics.mean(losses)


def main():
    torch.set_num_threads(1)
    text = Text()
    least = mean_loss("AllReduce", text, lambda seed: all_reduce(text, seed))
    for exchanges in options.exchanges:
        every, encoding = exchanges.split(":")
        every, bits = int(every), BITS[encoding]
        loss = mean_loss(exchanges, text, lambda seed, every=every, bits=bits: by_gossip(text, seed, every, bits))
        # In models of floats. AllReduce sends two in each step, and so does the average at the end.
        sent = options.steps // every * (bits + (8 / BLOCK if bits < 32 else 0)) / 32 + 2
        print(f"{exchanges}: {loss / least - 1:+.1%} loss for 1/{2 * options.steps / sent:.0f} of the bytes")


if __name__ == "__main__":
    options = arguments()
    main()
