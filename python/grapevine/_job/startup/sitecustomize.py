"""Makes a child process of `python -m grapevine` add the callback to its Trainer too.

Python imports this file when it starts, because `python -m grapevine` has put its folder first in PYTHONPATH. That may
be any Python: an old one, or one without the package.
"""

import importlib
import os
import sys

_folder = os.path.dirname(os.path.abspath(__file__))
sys.path[:] = [each for each in sys.path if os.path.abspath(each) != _folder]
_this = sys.modules.pop("sitecustomize")
try:
    importlib.import_module("sitecustomize")  # that of the user or the distribution, which this file hides
except ImportError as error:
    if getattr(error, "name", "sitecustomize") != "sitecustomize":
        raise
finally:
    sys.modules.setdefault("sitecustomize", _this)
    if sys.version_info >= (3, 12):  # noqa: UP036
        _path = sys.path[:]
        if _folder == os.path.abspath("grapevine/_job/startup"):  # `python -m` has found it in the current folder
            sys.path.append(os.getcwd())
        try:
            from grapevine import _add_callback_to_trainers
        except ImportError:
            sys.modules.pop("grapevine", None)  # which may be another version, or a folder of that name
        else:
            _add_callback_to_trainers()
        sys.path[:] = _path
