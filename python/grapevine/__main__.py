"""`python -m grapevine train.py ARGS` runs a script whose Trainers take part in the job, without a changed line.

`python -m grapevine -m MODULE ARGS` does so with a module.
"""

import importlib.abc
import importlib.machinery
import importlib.util
import os
import runpy
import sys
import types
from collections.abc import Sequence

_TRAINER = "transformers.trainer"


class _Watch(importlib.abc.MetaPathFinder):
    """Notices when the script imports Hugging Face's Trainer, since that import takes seconds."""

    def find_spec(self, name: str, path: Sequence[str] | None,
                  target: types.ModuleType | None = None) -> importlib.machinery.ModuleSpec | None:
        if name != _TRAINER:
            return None
        sys.meta_path.remove(self)
        spec = importlib.util.find_spec(name)
        if spec is None or spec.loader is None:
            return spec
        execute = spec.loader.exec_module

        def exec_module(module: types.ModuleType) -> None:
            execute(module)
            import grapevine.transformers

            grapevine.transformers.automatic = True

        spec.loader.exec_module = exec_module  # type: ignore[method-assign]
        return spec


def main() -> None:
    arguments = sys.argv[1:]
    as_module = arguments[:1] == ["-m"]
    if len(arguments) <= as_module:
        sys.exit("usage: python -m grapevine SCRIPT [ARGUMENT...]\n       python -m grapevine -m MODULE [ARGUMENT...]")
    if os.environ.get("GRAPEVINE_HUB"):  # a job has started this process
        sys.meta_path.insert(0, _Watch())
    sys.argv = arguments[as_module:]
    if as_module:
        sys.path[0] = os.getcwd()
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        sys.path[0] = os.path.dirname(os.path.abspath(sys.argv[0]))
        runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
