"""Jobs in which a worker is killed or paused at each twentieth. Each job has up to four of those faults."""

import collections
import functools

import torch
from safetensors.torch import load_file

FAULTS = {"killed": "kill=1", "paused": "pause=1x8"}  # long enough for the job to remove that worker


def _check_job(test, kind, models, fault, first):
    points = [str(each) for each in range(first, 100, 25)]
    test.run_script("whole_job.py", "--workers", "2", "--events", ",".join(f"{each}%:{fault}" for each in points),
                    arguments=[kind, *points], compiler=kind != "own")
    test.assertEqual(test.saved(), ["400"])
    trained = collections.Counter(int(number) for file in (test.folder / "trained").iterdir()
                                  for number in file.read_text().split())
    test.assertEqual([sample for sample in range(200) if trained[sample] < 4], [])
    header, *rows = (test.folder / "log.csv").read_text().splitlines()
    test.assertEqual((header, sorted(set(rows))), ("epoch", ["0", "1", "2", "3"]))  # a new chief may repeat one
    for name in models:
        (load_file if name.endswith(".safetensors") else torch.load)(test.folder / "results" / name)


def add_tests(owner, kind, models):
    """`owner`: a RunTest. `kind`: of the script's loop. `models`: the files that it saves."""
    for name, fault in FAULTS.items():
        for first in range(5, 30, 5):
            setattr(owner, f"test_all_steps_are_made_and_the_files_are_whole_if_{name}_from_{first}_percent",
                    functools.partialmethod(_check_job, kind, models, fault, first))
