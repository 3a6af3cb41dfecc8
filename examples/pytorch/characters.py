"""Trains a small transformer as a character-level language model, alone or by gossip.

usage: characters.py [FILE]  FILE is any text of some 10,000 characters or more; this project's licence is the default
"""

import math
import pathlib
import sys

import grapevine
import torch

CONTEXT, WIDTH, EPOCHS, WARMUP = 64, 128, 5, 100
device = "cuda" if torch.cuda.is_available() else "cpu"

text = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else pathlib.Path(__file__).parents[2] / "LICENSE").read_text()
alphabet = sorted(set(text))
data = torch.tensor([alphabet.index(character) for character in text])
train, test = data[: len(data) * 9 // 10], data[len(data) * 9 // 10 :]


class Windows(torch.utils.data.Dataset):
    """Each run of characters, and the same one character later."""

    def __init__(self, characters):
        self.characters = characters

    def __len__(self):
        return len(self.characters) - CONTEXT

    def __getitem__(self, at):
        return self.characters[at : at + CONTEXT], self.characters[at + 1 : at + CONTEXT + 1]


class Transformer(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.characters = torch.nn.Embedding(len(alphabet), WIDTH)
        self.positions = torch.nn.Embedding(CONTEXT, WIDTH)
        layer = torch.nn.TransformerEncoderLayer(WIDTH, 4, 4 * WIDTH, dropout=0.1, batch_first=True, norm_first=True)
        self.layers = torch.nn.TransformerEncoder(layer, 2, enable_nested_tensor=False)
        self.out = torch.nn.Linear(WIDTH, len(alphabet), bias=False)
        self.out.weight = self.characters.weight
        for embedding in (self.characters, self.positions):
            torch.nn.init.normal_(embedding.weight, std=0.02)  # the default of 1 is too large for an output layer

    def forward(self, x):
        mask = torch.nn.Transformer.generate_square_subsequent_mask(x.shape[1], device=x.device)
        x = self.characters(x) + self.positions(torch.arange(x.shape[1], device=x.device))
        return self.out(self.layers(x, mask=mask, is_causal=True))


def loss_of(x, y):
    return torch.nn.functional.cross_entropy(model(x.to(device)).flatten(0, 1), y.to(device).flatten())


train_loader = grapevine.loader(Windows(train), batch_size=32, shuffle=True)
model = Transformer().to(device)
optimizer = torch.optim.AdamW(model.parameters(), lr=1e-3)
steps = EPOCHS * len(train_loader)
scheduler = torch.optim.lr_scheduler.LambdaLR(
    optimizer, lambda step: min(1, (step + 1) / WARMUP) * (0.55 + 0.45 * math.cos(math.pi * step / steps)))
scaler = torch.amp.GradScaler(device, enabled=device == "cuda")
grapevine.join(model, optimizer, scheduler, scaler)


def evaluate():
    model.eval()
    with torch.no_grad():
        batches = torch.utils.data.DataLoader(Windows(test), batch_size=100)
        loss = sum(loss_of(x, y).item() for x, y in batches) / len(batches)
    return {"loss": loss, "perplexity": math.exp(loss)}


for epoch in grapevine.epochs(EPOCHS):
    model.train()
    for x, y in train_loader:
        optimizer.zero_grad()
        with torch.autocast(device, torch.float16, enabled=device == "cuda"):
            loss = loss_of(x, y)
        scaler.scale(loss).backward()
        scaler.step(optimizer)
        scaler.update()
        scheduler.step()  # in a job it follows the batches of all workers
        grapevine.log(loss=loss)

grapevine.finish(evaluate)
torch.save(model.state_dict(), "characters.pt")
