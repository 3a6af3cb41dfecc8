"""The entry points by which an unchanged script's Trainer joins the job. They import nothing heavy outside a job."""

import importlib
import os
import runpy
import sys
from typing import Any

from . import _job
from ._compat.imports import after_import


def lightning_callbacks() -> list[Any]:
    """Lightning calls this for every Trainer, if the package is installed."""
    if not _job.can_join():
        return []
    from .lightning import GossipCallback

    return [GossipCallback()]


def main() -> None:
    """`python -m grapevine` runs a script or a module, and adds a callback to Hugging Face's Trainer."""
    arguments = sys.argv[1:]
    as_module = arguments[:1] == ["-m"]
    if len(arguments) <= as_module:
        sys.exit("usage: python -m grapevine SCRIPT [ARGUMENT...]\n       python -m grapevine -m MODULE [ARGUMENT...]")
    if _job.can_join():
        _job.automatic = True
        after_import("transformers.trainer", lambda: importlib.import_module("grapevine.transformers"))  # which is slow
    sys.argv = arguments[as_module:]
    if as_module:
        sys.path[0] = os.getcwd()
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        sys.path[0] = os.path.dirname(os.path.abspath(sys.argv[0]))
        runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
