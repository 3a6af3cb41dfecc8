"""The sections of the check in which PyTorch scripts train, with the programs of the wheel."""

import concurrent.futures
import importlib.util
import os
import pathlib
import sys
import tempfile
from typing import NamedTuple

from runner import ROOT, WHEEL, Runner

GRAPEVINE = WHEEL / "bin/grapevine"
BENCH, PROGRAMS = ROOT / "tests/bench", ROOT / "tests/gpu/programs"
WORKERS = 2
COLD_START = 120  # seconds that the first import of PyTorch may take from later sections
CORES_PER_SCRIPT = 2  # the scripts are not timed, so several run at once
LEAST_EFFECTIVE_WORKERS, MOST_STEP = 3.8, 1.05  # the goals for 4 workers
MOST_LOSS = 1.01  # of a job, compared with that of its script alone, which trains on half as much text

MACHINE = """\
import json, platform, torch, grapevine
from grapevine._job.gpus import why_unusable
gpus = [torch.cuda.get_device_name(each) for each in range(torch.cuda.device_count())]
print(json.dumps({"Python": platform.python_version(), "PyTorch": torch.__version__, "Grapevine": grapevine.__version__,
                  "GPUs": gpus, "error": "" if torch.cuda.is_available() else why_unusable()}))
"""
PREPARE = """\
import pathlib, sys, gpt_task
gpt_task.prepare(pathlib.Path.cwd(), gpt_task.SIZES[sys.argv[1]], 4)
"""


class Script(NamedTuple):
    name: str
    command: tuple[object, ...]  # after `python`
    needs: tuple[str, ...] = ()
    lost: int = 0  # workers


TORCHRUN = ("-m", "torch.distributed.run", "--standalone", "--local-addr", "127.0.0.1", "--nproc-per-node", 2)
SCRIPTS = (Script("torch.compile", (PROGRAMS / "own_loop.py", "compile")),  # the slowest ones first
           Script("FSDP2 with 2 ranks", (*TORCHRUN, PROGRAMS / "sharded.py")),
           Script("a killed worker", (PROGRAMS / "own_loop.py", "killed"), lost=1),
           Script("the Trainer", ("-m", "grapevine", PROGRAMS / "with_trainer.py"), ("transformers", "accelerate")),
           Script("Lightning", (PROGRAMS / "with_lightning.py",), ("lightning",)),
           Script("float16 with a GradScaler", (PROGRAMS / "own_loop.py", "float16")),
           Script("bfloat16 weights", (PROGRAMS / "own_loop.py", "bfloat16")),
           Script("a CUDA graph", (PROGRAMS / "graphed.py",)))


def machine(runner: Runner) -> None:
    """Ends the check if nothing can work."""
    if importlib.util.find_spec("torch") is None:
        sys.exit("the check needs PyTorch")
    runner.ends += COLD_START
    if not (found := runner.lines(1, sys.executable, "-c", MACHINE)):
        sys.exit("PyTorch or Grapevine cannot be imported")
    runner.ends -= COLD_START
    gpus, error = found[0].pop("GPUs"), found[0].pop("error")
    runner.note("versions", ", ".join(f"{name} {version}" for name, version in found[0].items()))
    runner.note("cores", len(os.sched_getaffinity(0)))
    if runner.rehearses:
        return
    if error:
        sys.exit(f"no GPU can be used: {error}; --rehearse runs the check on CPUs")
    _, driver = runner.run(1, "nvidia-smi", "--id=0", "--query-gpu=driver_version", "--format=csv,noheader")
    runner.note("GPUs", f"{len(gpus)} x {gpus[0]}, driver {driver.strip()}")


def are_right(runner: Runner, devices: list[str]) -> bool:
    return all((each == "CPU") == runner.rehearses for each in devices)


def gpt(runner: Runner) -> None:
    size = "tiny" if runner.rehearses else "large"
    if not (found := runner.lines(1, sys.executable, BENCH / "gpt.py", "--size", size, "--grapevine", GRAPEVINE)):
        runner.note("GPT", "no result", "a result", False)
        return
    [result] = found
    name, ddp = f"GPT of {result['weights'] / 1e6:.3g} M weights", result["ddp_loss"]
    runner.note(f"{name}: DDP's loss, by processes", ", ".join(f"{n}: {loss:.4f}" for n, loss in ddp.items()))
    notes = ", ".join([*result["devices"], *result["warnings"]])
    runner.note(f"{name}, 4 workers", f"loss {result['loss']:.4f}; {notes}",
                "below that of 1 process, none lost",
                result["loss"] < ddp["1"] and not result["lost"] and are_right(runner, result["devices"]))
    effective, step, apart = result["effective_workers"], result["step_seconds"], result["apart_step_seconds"]
    runner.note(f"{name}: effective workers", round(effective, 2), f">= {LEAST_EFFECTIVE_WORKERS}",
                effective >= LEAST_EFFECTIVE_WORKERS, goal=True)
    runner.note(f"{name}: a step, beside workers that never exchange",
                f"{1e3 * step:.1f} ms, {1e3 * apart:.1f} ms: {step / apart:.3f} times", f"<= {MOST_STEP}",
                step <= MOST_STEP * apart, goal=True)


def compare(runner: Runner, script: Script, task: pathlib.Path) -> None:
    """Trains it alone and as a job, at the same time."""
    if missing := [each for each in script.needs if importlib.util.find_spec(each) is None]:
        runner.note(script.name, f"not run: it needs {' and '.join(missing)}")
        return
    command = [sys.executable, *script.command]
    environment = {"PYTHONPATH": str(BENCH), "TASK": str(task), "OMP_NUM_THREADS": "1",
                   "TORCHINDUCTOR_COMPILE_THREADS": str(CORES_PER_SCRIPT)}
    alone, job = (pathlib.Path(tempfile.mkdtemp(dir=task)) for _ in range(2))
    reference = runner.start(*command, folder=alone, **environment)
    try:
        report = runner.job(script.name, 1, [GRAPEVINE], "--workers", WORKERS, "--set",
                            f"failurePolicy.maxRestarts={script.lost}", "--", *command, folder=job, lost=script.lost,
                            **environment)
    finally:
        status, said = runner.finish(*reference, runner.left())
    if status != 0:
        runner.note(f"{script.name}, alone", f"exit status {status}", "0", False)
        runner.say(said.strip()[-2000:])
    elif report:
        loss, own = (float((each / "loss").read_text()) for each in (job, alone))
        exchanges, joined = report["exchanges"]["completed"], report["members"]["joined"]
        devices = sorted({each["device"] for each in report["per_member"]})
        notes = [*devices, *(each["reason"] for each in (*report["warnings"], *report["unhealthy_workers"]))]
        runner.note(f"{script.name}, {WORKERS} workers",
                    f"loss {loss:.4f}, alone {own:.4f}; {exchanges} exchanges; {', '.join(notes)}",
                    f"<= {MOST_LOSS} times alone, all healthy",
                    loss <= MOST_LOSS * own and exchanges > 0 and joined == WORKERS + script.lost
                    and not report["unhealthy_workers"] and are_right(runner, devices))


def ordinary(runner: Runner) -> None:
    at_once = max(1, len(os.sched_getaffinity(0)) // CORES_PER_SCRIPT)
    with tempfile.TemporaryDirectory() as name, concurrent.futures.ThreadPoolExecutor(at_once) as threads:
        task = pathlib.Path(name)
        status, said = runner.run(1, sys.executable, "-c", PREPARE, "tiny" if runner.rehearses else "medium",
                                  folder=task, PYTHONPATH=str(BENCH))
        if status != 0:
            raise RuntimeError(said)
        list(threads.map(lambda script: compare(runner, script, task), SCRIPTS))
