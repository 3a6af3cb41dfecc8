"""Checks and times Grapevine on a machine with an NVIDIA GPU, in at most ten minutes.

It needs only Python and PyTorch, and installs nothing outside a temporary folder. A section that does not end in its
time is cut off and the next one begins, which may use the time that those before it have left. The exit status is 1 if
something has failed. A goal for speed that is missed is only reported.
"""

import argparse
import os
import pathlib
import signal
import sys
import time
import traceback
from collections.abc import Callable

import built_in
import scripts
from runner import Runner

Sections = dict[str, tuple[Callable[[Runner], None], int]]

# In the order of their worth, with the seconds that they have.
DEFAULT: Sections = {"machine": (scripts.machine, 15), "gpt": (scripts.gpt, 260), "scripts": (scripts.ordinary, 150),
                     "built-in": (built_in.trains, 20), "conformance": (built_in.conformance, 45),
                     "speeds": (built_in.speeds, 35), "exchange": (built_in.exchange, 15),
                     "gossip": (built_in.gossip, 40)}
FURTHER: Sections = {"accuracy": (built_in.accuracy, 200), "memory": (built_in.memory, 40),
                     "pytorch": (built_in.pytorch, 200), "sanitizer": (built_in.sanitizer, 100)}
REHEARSAL_PATIENCE = 20  # times a section's seconds


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python gpu-check.pyz", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="*", metavar="SECTION",
                        help=f"default: {', '.join(DEFAULT)}; further ones: {', '.join(FURTHER)}")
    parser.add_argument("--output", type=pathlib.Path, metavar="DIR",
                        help="gets log.txt, results.json, and all output of the programs in programs.txt")
    parser.add_argument("--dataset-path", type=pathlib.Path, metavar="DIR", help="CIFAR-10, for `accuracy`")
    parser.add_argument("--rehearse", action="store_true", help="run the default sections on CPUs, with tiny models")
    options = parser.parse_args()
    known = DEFAULT if options.rehearse else DEFAULT | FURTHER
    if unknown := [each for each in options.sections if each not in known]:
        parser.error(f"a section must be one of {', '.join(known)}, got {unknown[0]}")
    if "accuracy" in options.sections and not options.dataset_path:
        parser.error("the section accuracy needs --dataset-path")
    return options


def main() -> int:
    options = arguments()
    if options.output:
        options.output.mkdir(parents=True, exist_ok=True)
    if options.rehearse:
        os.environ["CUDA_VISIBLE_DEVICES"] = "-1"
    runner = Runner(options.output, options.rehearse, options.dataset_path and options.dataset_path.resolve())
    signal.signal(signal.SIGINT, runner.interrupt)
    for name in dict.fromkeys(["machine", *(options.sections or DEFAULT)]):
        section, seconds = (DEFAULT | FURTHER)[name]
        began = time.monotonic()
        runner.ends += seconds * (REHEARSAL_PATIENCE if options.rehearse else 1)
        runner.say(f"{name}:")
        try:
            section(runner)
        except Exception:  # the others are to be measured all the same
            runner.say(traceback.format_exc())
            runner.note(name, "broke off", "a result", False)
        runner.say(f"  ({time.monotonic() - began:.0f} s)")
    runner.say("\n| what | figure | bar | holds |\n|---|---|---|---|")
    for row in runner.rows:
        runner.say(f"| {' | '.join(map(str, row.values()))} |")
    return int(any(row["holds"] == "FAILED" for row in runner.rows))


if __name__ == "__main__":
    sys.exit(main())
