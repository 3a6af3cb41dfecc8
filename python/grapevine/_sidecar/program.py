"""Chooses the grapevine-worker program. `import grapevine` loads this file, so it imports nothing that is slow."""

import os

_OWN_PROGRAM = os.path.join(os.path.dirname(os.path.dirname(__file__)), "bin", "grapevine-worker")
_NEEDS_EXPORT = "GRAPEVINE_NODE_WORKER" in os.environ and "GRAPEVINE_WORKER" not in os.environ


def chosen_program() -> str:
    """The user's, else the package's own, else the node's, which may be of another release. Empty if there is none."""
    own = _OWN_PROGRAM if os.path.exists(_OWN_PROGRAM) else ""
    return os.environ.get("GRAPEVINE_WORKER") or own or os.environ.get("GRAPEVINE_NODE_WORKER", "")


def export_program() -> None:
    """Under `grapevine run` and `grapevine join`, a script may read GRAPEVINE_WORKER.

    They cannot set it themselves: a package of 0.4 or earlier would start that program instead of its own.
    """
    if _NEEDS_EXPORT:
        os.environ["GRAPEVINE_WORKER"] = chosen_program()


def undo_export() -> None:
    """Before a command that may use another package, as in a container. That would take the value for the user's."""
    if _NEEDS_EXPORT:
        del os.environ["GRAPEVINE_WORKER"]
