"""Runs a program of the comparison, and records what it does. usage: observe.py PROGRAM

It writes into the folder $RECORDS. With $PASSES, the number of the program's forward passes, it also makes one of three
workers join late and kills the chief. Under torchrun, it trains the program with DDP.
"""

import atexit
import builtins
import json
import os
import pathlib
import signal
import sys
import time
import traceback
import types
import warnings

import torch
from torch.optim.optimizer import register_optimizer_step_pre_hook

PROGRAM = sys.argv[1]
RECORDS = pathlib.Path(os.environ["RECORDS"])
# The pod's slot and incarnation, or the rank.
WORKER = "-".join(os.environ.get("GRAPEVINE_POD", os.environ.get("RANK", "alone")).split("-")[-2:])
PASSES = int(os.environ.get("PASSES", "0"))
EARLY, LATE = ("0-0", "1-0"), "2-0"
PROCESS = os.getpid()

models = {}  # by id(), in the order of their first forward pass
events = open(RECORDS / f"{WORKER}.events", "a", buffering=1)


def record(kind, value):
    if os.getpid() == PROCESS:
        events.write(json.dumps([kind, value]) + "\n")


def describe(value):
    """The shape of each tensor in it, and a sum that depends on the order of the elements."""
    if isinstance(value, torch.Tensor):
        flat = value.detach().to_dense().flatten()
        flat = (flat.abs() if flat.is_complex() else flat).double()
        return [[list(value.shape), float((flat * torch.linspace(1, 2, len(flat), dtype=flat.dtype)).sum())]]
    parts = value.values() if hasattr(value, "values") else value if isinstance(value, (list, tuple)) else ()
    return [each for part in parts for each in describe(part)]


def passes_of(*workers):
    return sum(file.stat().st_size for file in RECORDS.glob("*.passes") if not workers or file.stem in workers)


def wait_until(condition, seconds):
    """Meanwhile the worker answers its sidecar, so that it can send its state to a new worker."""
    connection, end = sys.modules["grapevine._job"].current().connection, time.monotonic() + seconds
    while not condition(connection.status()["members"]) and time.monotonic() < end:
        time.sleep(0.02)


def disturb():
    """Two workers make a quarter of the passes. Then the third one joins, and after half of them the chief dies.

    A worker cannot wait long for another one's step, since it may hold the batches that are left in an epoch.
    """
    killed = RECORDS / "killed"
    if killed.exists():
        return
    if passes_of() < PASSES / 4:
        wait_until(lambda members: members >= 2, 300)
        wait_until(lambda _: passes_of(WORKER) <= min(map(passes_of, EARLY)) + 2, 0.5)
        return
    (RECORDS / "join").touch()
    wait_until(lambda members: members >= 3 or killed.exists(), 300)
    wait_until(lambda _: WORKER == LATE or passes_of(LATE) >= 2, 0.5)
    if passes_of() >= PASSES / 2 and passes_of(LATE) >= 2:
        if sys.modules["grapevine._job"].current().connection.role.is_named:
            killed.write_text(WORKER)
            os.kill(os.getpid(), signal.SIGKILL)
        wait_until(lambda _: killed.exists(), 0.5)


def watch_forward_passes():
    """Records the inputs of each outermost call of a module that is being trained."""
    call, depth = torch.nn.Module.__call__, 0

    def watched(module, *args, **kwargs):
        nonlocal depth
        if depth == 0 and torch.is_grad_enabled() and any(each.requires_grad for each in module.parameters()):
            models[id(module)] = module
            record("batch", describe([args, kwargs]))
            if PASSES:
                disturb()
            with open(RECORDS / f"{WORKER}.passes", "a") as passes:
                passes.write(".")
        depth += 1
        try:
            return call(module, *args, **kwargs)
        finally:
            depth -= 1

    torch.nn.Module.__call__ = watched


def watch_steps():
    def before_step(optimizer, *_):
        if any(id(each) in own for own in [{id(each) for model in models.values() for each in model.parameters()}]
               for group in optimizer.param_groups for each in group["params"]):
            record("step", [float(group.get("lr") or 0) for group in optimizer.param_groups])

    register_optimizer_step_pre_hook(torch.compiler.disable(before_step))


def watch_losses():
    backward = torch.Tensor.backward

    def watched(loss, *args, **options):
        record("loss", loss.item())
        return backward(loss, *args, **options)

    torch.Tensor.backward = watched


def watch_output():
    """Records what the program itself prints, and the package's warnings."""
    own_print = print

    def printing(*values, **options):
        if sys._getframe(1).f_code.co_filename == PROGRAM and "file" not in options:
            record("print", " ".join(map(str, values)))
        own_print(*values, **options)

    def recorded(own_warn):
        def warning(message, *args, **options):
            caller = sys._getframe(1)
            if caller.f_globals.get("__name__", "").startswith("grapevine"):
                record("warning", caller.f_back.f_locals.get("reason", str(message)))
            own_warn(message, *args, **options)

        return warning

    builtins.print = printing
    warnings.warn, warnings.warn_explicit = recorded(warnings.warn), recorded(warnings.warn_explicit)


def save_weights():
    torch.save([{name: each for name, each in model.state_dict().items() if isinstance(each, torch.Tensor)}
                for model in models.values()], RECORDS / "weights.pt")


def join_late():
    """Waits before the first call of the package, by when the program has imported all that it needs."""
    from grapevine import _job

    connect = _job._connect

    def late():
        _job.note_loop()  # the others may run the top of the script
        while not (RECORDS / "join").exists():
            time.sleep(0.02)
        return connect()

    _job._connect = late


def main():
    sys.modules["observe"] = sys.modules["__main__"]  # which the program replaces
    atexit.register(events.close)
    watch_forward_passes()
    watch_steps()
    watch_losses()
    watch_output()
    if "RANK" in os.environ:
        import as_ddp

        as_ddp.convert(pathlib.Path(PROGRAM).read_text())
    if PASSES and WORKER == LATE:
        join_late()
    sys.argv = [PROGRAM]
    try:
        code = compile(pathlib.Path(PROGRAM).read_text(), PROGRAM, "exec",
                       optimize=bool(os.environ.get("WITHOUT_ASSERTS")))
        sys.modules["__main__"] = program = types.ModuleType("__main__")
        program.__file__ = PROGRAM
        exec(code, vars(program))
    except Exception:
        record("error", traceback.format_exc())
        raise
    if "RANK" not in os.environ:
        save_weights()
    record("end", None)


if __name__ == "__main__":
    main()
