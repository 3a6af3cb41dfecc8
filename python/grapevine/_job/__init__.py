"""The package's calls in a job. This file chooses between them and the standalone ones, and imports no PyTorch."""

from __future__ import annotations

import os

TYPE_CHECKING = False  # as in typing, whose import takes longer than all of `import grapevine`
if TYPE_CHECKING:
    from .._standalone import Standalone
    from .worker import Worker

automatic = False  # `python -m grapevine` runs the script, so every Trainer gets a callback
_current: Standalone | Worker | None = None


def current() -> Standalone | Worker:
    """The object that carries out the calls in this process. In a job, the first call starts the sidecar."""
    global _current
    if _current is None:
        from .._standalone import Standalone
        from .worker import Worker

        _current = Worker() if os.environ.get("GRAPEVINE_HUB") else Standalone()
    return _current


def can_join() -> bool:
    """Whether a job has started this process, and the script has not joined it yet."""
    return bool(os.environ.get("GRAPEVINE_HUB")) and (_current is None or not _current.joined)
