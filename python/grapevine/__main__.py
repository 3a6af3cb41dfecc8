"""`python -m grapevine train.py ARGS` or `-m MODULE ARGS` runs an unchanged script whose Trainer joins the job."""

import os
import runpy
import sys

from ._compat.imports import after_import
from ._job import can_join


def _add_callback() -> None:
    from . import transformers

    transformers.automatic = True


def main() -> None:
    arguments = sys.argv[1:]
    as_module = arguments[:1] == ["-m"]
    if len(arguments) <= as_module:
        sys.exit("usage: python -m grapevine SCRIPT [ARGUMENT...]\n       python -m grapevine -m MODULE [ARGUMENT...]")
    if can_join():
        after_import("transformers.trainer", _add_callback)  # importing it here would take seconds
    sys.argv = arguments[as_module:]
    if as_module:
        sys.path[0] = os.getcwd()
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        sys.path[0] = os.path.dirname(os.path.abspath(sys.argv[0]))
        runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
