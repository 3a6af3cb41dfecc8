"""Keeps a short job from passing by a worker that is slow to start, to evaluate or to take over."""

import os
import pathlib
import time

from grapevine._job import note_loop

TRAINED = pathlib.Path(os.environ["TRAINED"])


def have_trained(members):
    return len(list(TRAINED.iterdir())) >= members


def _one_has_joined():
    return " joined: " in (TRAINED.parent / "output").read_text()


def join_in_order(members, is_first):
    """To be called before a worker joins. All get that far, then the first one joins, and then the others."""
    note_loop()  # the others may run the top of the script
    if os.environ.get("LOCAL_RANK", "0") != "0":
        return
    (TRAINED.parent / f"started-{os.getpid()}").touch()
    while len(list(TRAINED.parent.glob("started-*"))) < members or not (is_first or _one_has_joined()):
        time.sleep(0.05)


def wait_for(members):
    """To be called in each step: steps are slow until so many members train. They do go on, or nobody could join."""
    if os.environ.get("LOCAL_RANK", "0") != "0":
        return
    (TRAINED / str(os.getpid())).touch()
    if not have_trained(members):
        time.sleep(0.1)


def wait_for_chief(step, evaluated, every):
    """To be called in each step: steps get slower the longer an evaluation is overdue.

    So an interval outlasts an evaluation and a change of the chief, as in a real job, however busy the machine is.
    """
    time.sleep(min(0.03 * max(step - evaluated - every, 0), 0.6))
