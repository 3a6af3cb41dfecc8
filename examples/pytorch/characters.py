"""Trains a small GPT on characters for a number of steps, alone or by gossip. It resumes from characters.pt.

usage: characters.py [FILE [STEPS]]

FILE is any text of some 10,000 characters or more; this project's licence is the default.
"""

import math
import pathlib
import sys

import grapevine
import torch

CONTEXT, WIDTH, BATCH, ACCUMULATE, WARMUP, EVAL_INTERVAL = 64, 128, 16, 2, 100, 200
STEPS = int(sys.argv[2]) if len(sys.argv) > 2 else 1500
CHECKPOINT = pathlib.Path("characters.pt")
device = "cuda" if torch.cuda.is_available() else "cpu"

text = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else pathlib.Path(__file__).parents[2] / "LICENSE").read_text()
alphabet = sorted(set(text))
data = torch.tensor([alphabet.index(character) for character in text])
train, test = data[: len(data) * 9 // 10], data[len(data) * 9 // 10 :]


def get_batch(characters):
    """Random runs of characters, and the same one character later. Each worker draws different ones."""
    windows = characters.unfold(0, CONTEXT + 1, 1)
    batch = windows[torch.randint(len(windows), (BATCH,))].to(device)
    return batch[:, :-1], batch[:, 1:]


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
    return torch.nn.functional.cross_entropy(model(x).flatten(0, 1), y.flatten())


def evaluate():
    model.eval()
    with torch.no_grad():
        loss = sum(loss_of(*get_batch(test)).item() for _ in range(10)) / 10
    model.train()
    return {"loss": loss, "perplexity": math.exp(loss)}


def learning_rate(step):
    return 1e-3 * min(1, (step + 1) / WARMUP) * (0.55 + 0.45 * math.cos(math.pi * step / STEPS))


def save(step):
    torch.save({"model": model.state_dict(), "optimizer": optimizer.state_dict(), "step": step}, "writing.pt")
    pathlib.Path("writing.pt").replace(CHECKPOINT)


model = Transformer().to(device)
optimizer = torch.optim.AdamW(model.parameters())
scaler = torch.amp.GradScaler(device, enabled=device == "cuda")
first_step = 0
if CHECKPOINT.exists():
    checkpoint = torch.load(CHECKPOINT, map_location="cpu")
    model.load_state_dict(checkpoint["model"])
    optimizer.load_state_dict(checkpoint["optimizer"])
    first_step = checkpoint["step"]
grapevine.join(model, optimizer, scaler)

for step in grapevine.steps(STEPS, start=first_step):
    for group in optimizer.param_groups:
        group["lr"] = learning_rate(step)
    if grapevine.due(EVAL_INTERVAL):  # on one worker only
        print(f"step {step}: loss {evaluate()['loss']:.3f}")
        save(step)
    optimizer.zero_grad()
    for _ in range(ACCUMULATE):
        with torch.autocast(device, torch.float16, enabled=device == "cuda"):
            loss = loss_of(*get_batch(train))
        scaler.scale(loss / ACCUMULATE).backward()
    scaler.step(optimizer)
    scaler.update()
    grapevine.log(loss=loss)

grapevine.finish(evaluate)
save(grapevine.status().step)  # fewer than STEPS if somebody has stopped the job
