"""Gives the tests the package from the source, and the programs in GRAPEVINE_PROGRAMS or build/release."""

import json
import os
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
PRESET = json.loads((ROOT / "CMakePresets.json").read_text())["configurePresets"][0]["cacheVariables"]
SKIPPED = 77  # the exit status that ctest takes for a skipped test

programs = pathlib.Path(os.environ.get("GRAPEVINE_PROGRAMS", ROOT / "build/release")).resolve()
os.environ.update(PYTHONPATH=str(ROOT / "python"), GRAPEVINE_PROGRAMS=str(programs),
                  GRAPEVINE_WORKER=str(programs / "grapevine-worker"), GRAPEVINE_WHEELS=str(ROOT / "build/wheel"))
os.environ.setdefault("GRAPEVINE_KUBERNETES",
                      PRESET["GRAPEVINE_KUBERNETES"].replace("$env{HOME}", str(pathlib.Path.home())))
sys.path.insert(0, str(ROOT / "python"))


def pytest_sessionfinish(session):
    outcomes = session.config.pluginmanager.get_plugin("terminalreporter").stats
    if session.exitstatus == 0 and "skipped" in outcomes and "passed" not in outcomes:
        session.exitstatus = SKIPPED
