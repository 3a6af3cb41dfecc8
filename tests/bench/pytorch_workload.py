"""The script that tests/bench/pytorch.py times: alone, under `grapevine run`, and as a member of PyTorch's own DDP.

It writes lines to the file OUT: "reached SECONDS" once the digits are known well enough, "accuracy SHARE", and others.
The file beside it, OUT.steps, always has the number of steps made, in 8 bytes. Into the next 8, the benchmark writes
the seconds for which it has stopped the script.
"""

import gzip
import mmap
import os
import pathlib
import time

import torch
import torchvision

import grapevine

SAMPLES = pathlib.Path(__file__).parents[2] / "worker/builtin/dataset/digits_samples.inc"
workload, batch_size, steps = os.environ["WORKLOAD"], int(os.environ["BATCH"]), int(os.environ["STEPS"])
began = float(os.environ["BEGAN"])  # by time.time()
device = os.environ.get("DEVICE", "cpu")
plain = "PLAIN" in os.environ
make_loader = torch.utils.data.DataLoader if plain else grapevine.loader


def say(*words):
    with open(os.environ["OUT"], "a") as out:
        print(*words, file=out)


class Transformer(torch.nn.Module):
    """10.9 M parameters."""

    def __init__(self):
        super().__init__()
        self.embedding = torch.nn.Embedding(256, 384)
        layer = torch.nn.TransformerEncoderLayer(384, 6, 1536, batch_first=True)
        self.layers = torch.nn.TransformerEncoder(layer, 6, enable_nested_tensor=False)
        self.out = torch.nn.Linear(384, 256)

    def forward(self, x):
        return self.out(self.layers(self.embedding(x)).mean(1))


class Repeated(torch.utils.data.Dataset):
    def __init__(self, images, length):
        self.images, self.length = images, length

    def __len__(self):
        return self.length

    def __getitem__(self, at):
        return self.images[at % len(self.images)], at % 10


def speed():
    """Makes steps until it is killed. PLAIN: without any call of Grapevine."""
    torch.manual_seed(1)
    if workload == "resnet18":
        model, images = torchvision.models.resnet18(num_classes=10), torch.randn(256, 3, 32, 32)
    elif workload == "mlp":
        model = torch.nn.Sequential(torch.nn.Linear(784, 1024), torch.nn.ReLU(), torch.nn.Linear(1024, 10))
        images = torch.randn(256, 784)
    else:
        model, images = Transformer(), torch.randint(256, (256, 64))
    model.to(device)
    loader = make_loader(Repeated(images, steps * batch_size), batch_size=batch_size, shuffle=True,
                         num_workers=int(os.environ["LOADERS"]))
    make = torch.optim.AdamW if workload == "transformer" else torch.optim.SGD
    optimizer = make(model.parameters(), lr=0.001)
    if not plain:
        grapevine.join(model, optimizer)
    with open(os.environ["OUT"] + ".steps", "w+b") as file:
        file.truncate(16)
        shared = memoryview(mmap.mmap(file.fileno(), 16))
    made, paused, clock = shared[:8].cast("q"), shared[8:].cast("d"), time.perf_counter
    time.perf_counter = lambda: clock() - paused[0]  # or the job would plan its hand-overs for steps twice as long
    asked = time.perf_counter()
    for _ in range(1) if plain else grapevine.epochs(1):
        for step, (x, y) in enumerate(loader):
            if step == 0:
                say("began", os.getpid(), time.perf_counter() - asked)
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(model(x.to(device)), y.to(device)).backward()
            optimizer.step()
            if device != "cpu" and step % 10 == 0:
                torch.cuda.synchronize()  # a stopped process leaves little work to the GPU
            made[0] += 1


def mnist(part):
    """From the files as they are handed out."""
    images, labels = (gzip.decompress((pathlib.Path(os.environ["MNIST"]) / f"{part}-{kind}-ubyte.gz").read_bytes())
                      for kind in ("images-idx3", "labels-idx1"))
    pixels = torch.frombuffer(bytearray(images[16:]), dtype=torch.uint8).view(-1, 1, 28, 28).float()
    return (pixels / 255 - 0.13) / 0.31, torch.frombuffer(bytearray(labels[8:]), dtype=torch.uint8).long()


def accuracy():
    """Of a small network on MNIST after `steps` epochs. PLAIN: the script before it was changed."""
    torch.manual_seed(int(os.environ["SEED"]))
    train_set, test = torch.utils.data.TensorDataset(*mnist("train")), mnist("t10k")
    loader = make_loader(train_set, batch_size=batch_size, shuffle=True)
    model = torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(784, 128), torch.nn.ReLU(),
                                torch.nn.Linear(128, 10))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.05, momentum=0.9)
    scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, T_max=steps)
    if not plain:
        grapevine.join(model, optimizer, scheduler)
    for _ in range(steps) if plain else grapevine.epochs(steps):
        for x, y in loader:
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(model(x), y).backward()
            optimizer.step()
        scheduler.step()
    if not plain:
        grapevine.finish()
    say("accuracy", known(model, test))


def digits():
    lines = [line[1:66] for line in SAMPLES.read_text().splitlines()]
    images = torch.tensor([[int(pixel, 17) for pixel in line[:64]] for line in lines], dtype=torch.float32) / 16
    labels = torch.tensor([int(line[64]) for line in lines])
    order = torch.randperm(len(lines), generator=torch.Generator().manual_seed(1))
    return (images[order[360:]], labels[order[360:]]), (images[order[:360]], labels[order[:360]])


def known(model, test):
    model.eval()
    with torch.no_grad():
        found = (model(test[0]).argmax(1) == test[1]).float().mean().item()
    model.train()
    return found


def learn(epochs, train, test, model, optimizer, step):
    """Says when the accuracy that WANTED names was reached first."""
    reached = False
    for _ in epochs:
        for x, y in train:
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(step(x), y).backward()
            optimizer.step()
        if not reached and grapevine.turn() and known(model, test) >= float(os.environ["WANTED"]):
            say("reached", time.time() - began)
            reached = True


def network():
    torch.manual_seed(1)
    model = torch.nn.Sequential(torch.nn.Linear(64, 512), torch.nn.ReLU(), torch.nn.Linear(512, 512), torch.nn.ReLU(),
                                torch.nn.Linear(512, 10))
    return model, torch.optim.SGD(model.parameters(), lr=0.01, momentum=0.9)


def gossip():
    train, test = digits()
    loader = grapevine.loader(torch.utils.data.TensorDataset(*train), batch_size=batch_size, shuffle=True)
    model, optimizer = network()
    grapevine.join(model, optimizer)
    learn(grapevine.epochs(steps), loader, test, model, optimizer, model)
    grapevine.finish(lambda: known(model, test))


def ddp():
    """Under torchrun, which starts all members again when one dies: from the last epoch that was saved."""
    rank, world, attempt = (int(os.environ[name]) for name in ("RANK", "WORLD_SIZE", "TORCHELASTIC_RESTART_COUNT"))
    # Left to itself, gloo looks for the members of the attempt before.
    store = torch.distributed.TCPStore(os.environ["MASTER_ADDR"], int(os.environ["MASTER_PORT"]), is_master=False)
    torch.distributed.init_process_group("gloo", store=torch.distributed.PrefixStore(f"attempt {attempt}", store),
                                         rank=rank, world_size=world)
    say("member", rank, os.getpid())
    train, test = digits()
    data = torch.utils.data.TensorDataset(*train)
    sampler = torch.utils.data.DistributedSampler(data)
    loader = torch.utils.data.DataLoader(data, batch_size=batch_size, sampler=sampler)
    model, optimizer = network()
    saved = pathlib.Path(os.environ["OUT"] + ".pt")
    first = 0
    if saved.exists():
        first, weights, state = torch.load(saved)
        model.load_state_dict(weights)
        optimizer.load_state_dict(state)
    together = torch.nn.parallel.DistributedDataParallel(model)
    for epoch in range(first, steps):
        if rank == 0:
            say("epoch", epoch)
        sampler.set_epoch(epoch)
        learn([epoch], loader, test if rank == 0 else (test[0], -test[1] - 1), model, optimizer, together)
        if rank == 0:
            torch.save((epoch + 1, model.state_dict(), optimizer.state_dict()), saved.with_suffix(".new"))
            saved.with_suffix(".new").replace(saved)


if __name__ == "__main__":
    {"gossip": gossip, "ddp": ddp, "accuracy": accuracy}.get(workload, speed)()
