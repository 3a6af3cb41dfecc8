"""Trains a model with tied weights, frozen weights and buffers of several types, and saves it to $SAVED."""

import os

import torch

import grapevine


def make_model():
    model = torch.nn.Sequential(torch.nn.Embedding(16, 8), torch.nn.BatchNorm1d(8), torch.nn.Linear(8, 8),
                                torch.nn.Linear(8, 16, bias=False))
    model[3].weight = model[0].weight
    model[2].requires_grad_(False)
    model.register_buffer("flags", torch.rand(3) > 0.5)
    model.register_buffer("table", torch.randn(5).bfloat16())
    return model


if __name__ == "__main__":
    model = make_model()
    optimizer = torch.optim.AdamW(each for each in model.parameters() if each.requires_grad)
    plateau = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer)  # its state has an infinity
    batches = grapevine.loader(torch.arange(64) % 16, batch_size=8)
    grapevine.join(model, optimizer, plateau)
    for _ in grapevine.epochs(2):
        for tokens in batches:
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(model(tokens), tokens).backward()
            optimizer.step()
    grapevine.finish()
    torch.save(model.state_dict(), os.environ["SAVED"])
