"""What the check gives to each of its scripts, and takes from them."""

import os
import pathlib

from gpt_task import Task, wait_for_all

IN_JOB = "GRAPEVINE_POD" in os.environ
WORKERS = 2 if IN_JOB else 1


def load_task():
    return Task(os.environ["TASK"])


def wait_for_the_others():
    wait_for_all(WORKERS * int(os.environ.get("LOCAL_WORLD_SIZE", "1")))


def write_loss(loss):
    pathlib.Path("loss").write_text(str(loss))
