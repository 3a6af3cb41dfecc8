#!/usr/bin/env python3
"""Accuracy of gossip, one `grapevine run` after the other.

  tests/bench/accuracy.py mnist   --dataset-path DIR    LeNet-5, 4 workers, 3 data epochs, undisturbed and with
                                                        members joining, killed and slowed
  tests/bench/accuracy.py cifar10 --dataset-path DIR    ResNet-20, 3 data epochs, 2 workers against 1
  tests/bench/accuracy.py digits-rosters                examples/digits.yaml with 2 to 8, with 12 and with 40 workers
  tests/bench/accuracy.py mnist-rosters --dataset-path DIR
                                                        examples/mnist-lenet5.yaml likewise, from its minReplicas to
                                                        its maxReplicas
  tests/bench/accuracy.py mnist-algorithms --dataset-path DIR
                                                        LeNet-5, 3 data epochs, 4 and 8 workers by each algorithm
  tests/bench/accuracy.py cifar10-algorithms --dataset-path DIR
                                                        ResNet-20 likewise, with one seed
  tests/bench/accuracy.py cifar10-long --dataset-path DIR
                                                        ResNet-20, 20 data epochs, one seed, 8 workers against 1

Each with three seeds unless it says otherwise. Each finished run leaves its report in --results; a second call goes on
where the first one stopped. Let nothing else run beside it.
"""
import argparse
import json
import pathlib
import statistics
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
SEEDS = (1, 2, 3)
FAULTS = "30%:scale=6,50%:kill=1,60%:slow=1x10"

MNIST = {
    "file": "examples/mnist-lenet5.yaml",
    "set": ["training.epochs=3"],
    "variants": {
        "4-workers": ["--workers", "4"],
        "4-workers-faults": ["--workers", "4", "--events", FAULTS],
    },
}
DIGITS_ROSTERS = {
    "file": "examples/digits.yaml",
    "set": [],
    "variants": {f"{n}-workers": ["--workers", str(n)] for n in (*range(2, 9), 12, 40)},
}
MNIST_ROSTERS = {
    "file": "examples/mnist-lenet5.yaml",
    "set": [],
    "variants": {f"{n}-workers": ["--workers", str(n)] for n in range(2, 9)},
}
CIFAR10 = {
    "file": "examples/cifar10-resnet20.yaml",
    "set": [
        "training.epochs=3",
        "training.batchSize=32",
        "training.learningRate=0.025",
        "training.learningRateSchedule.warmupEpochs=0.5",
        "training.learningRateSchedule.milestones=[2]",
    ],
    "variants": {"2-workers": ["--workers", "2"], "1-worker": ["--workers", "1"]},
}
WORKERS_OF_ALGORITHMS = {
    "1-worker": ["--workers", "1"],
    **{f"{workers}-workers-{algorithm}": ["--workers", str(workers), "--set", f"algorithm={algorithm}"]
       for algorithm in ("ADPSGD", "DPSGD", "APSGD", "AllReduce") for workers in (4, 8)},
}
MNIST_ALGORITHMS = {**MNIST, "variants": WORKERS_OF_ALGORITHMS}
CIFAR10_ALGORITHMS = {**CIFAR10, "variants": WORKERS_OF_ALGORITHMS, "seeds": (1,)}
CIFAR10_LONG = {
    "file": CIFAR10["file"],
    "set": ["training.epochs=20", "training.learningRateSchedule.milestones=[10,15]"],
    "variants": {"8-workers": ["--workers", "8"], "1-worker": ["--workers", "1"]},
    "seeds": (1,),
}
JOBS = {"mnist": MNIST, "cifar10": CIFAR10, "digits-rosters": DIGITS_ROSTERS, "mnist-rosters": MNIST_ROSTERS,
        "mnist-algorithms": MNIST_ALGORITHMS, "cifar10-algorithms": CIFAR10_ALGORITHMS, "cifar10-long": CIFAR10_LONG}


def run(job, name, variant, seed, options):
    """The report of one run, from an earlier call where there is one."""
    report = options.results / f"{name}-{variant}-seed{seed}.json"
    if not report.exists():
        unfinished = report.with_suffix(".part")
        command = [str(options.grapevine), "run", str(ROOT / job["file"])]
        if options.dataset_path:
            command += ["--dataset-path", str(options.dataset_path)]
        command += job["variants"][variant]
        for override in job["set"] + [f"training.seed={seed}"]:
            command += ["--set", override]
        command += ["--report", str(unfinished)]
        log = report.with_suffix(".log")
        with open(log, "w") as output:
            status = subprocess.run(command, stdout=output, stderr=subprocess.STDOUT,
                                    stdin=subprocess.DEVNULL).returncode
        if status != 0:
            sys.exit(f"{name} {variant} seed {seed}: exit status {status}, see {log}")
        unfinished.rename(report)
    result = json.loads(report.read_text())
    members = result["members"]
    print(
        f"{name:18} {variant:19} seed {seed}: accuracy {100 * result['accuracy']:.2f} %  {result['seconds']:.0f} s  "
        f"{result['samples_per_second']:.0f} samples/s  joined {members['joined']} left {members['left']} "
        f"lost {members['lost']}  exchanges {result['exchanges']['completed']}",
        flush=True,
    )
    return result["accuracy"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("job", choices=JOBS)
    parser.add_argument("--dataset-path", type=pathlib.Path, help="folder with the files of mnist or cifar10")
    parser.add_argument("--grapevine", type=pathlib.Path, default=ROOT / "build/release/grapevine")
    parser.add_argument("--results", type=pathlib.Path, default=ROOT / "build/accuracy")
    options = parser.parse_args()
    job = JOBS[options.job]
    if options.job != "digits-rosters" and options.dataset_path is None:
        parser.error(f"{options.job} needs --dataset-path")
    options.results.mkdir(parents=True, exist_ok=True)

    found = {
        variant: [run(job, options.job, variant, seed, options) for seed in job.get("seeds", SEEDS)]
        for variant in job["variants"]
    }
    for variant, values in found.items():
        print(f"{variant}: mean {100 * statistics.mean(values):.2f} % "
              f"({100 * min(values):.2f} to {100 * max(values):.2f})")


if __name__ == "__main__":
    main()
