#!/usr/bin/env python3
"""Records what a release promises, for promises_test.py: run it on the commit that is released, built with tests.

usage: record.py [BUILD]    by the Python of `./dev tools python`; BUILD: build/release

Users' values and jobs come from the record before. Add to them what is new and worth keeping.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

import surface

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
VERSION = re.search(r"project\(grapevine VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]
ENVIRONMENT = {**os.environ, "PYTHONPATH": str(ROOT / "python")}


def told(build, program, test, name):
    """What a test has recorded under a name."""
    with tempfile.TemporaryDirectory() as folder:
        output = pathlib.Path(folder, "output.json")
        subprocess.run([build / "tests" / program, f"--gtest_filter=*.{test}", f"--gtest_output=json:{output}"],
                       check=True, stdout=subprocess.DEVNULL)
        return json.loads(output.read_text())["testsuites"][0]["testsuite"][0][name] + "\n"


def run(build, folder):
    """The job and the script in the folder, each to its end; their reports and checkpoints stay there."""
    for report, job in {"job.json": ["job.yaml"], "script.json": ["--workers", "1", "--", sys.executable, "train.py",
                                                                  "4"]}.items():
        subprocess.run([build / "grapevine", "run", "--report", report, *job], cwd=folder, env=ENVIRONMENT, check=True)
        (folder / report).write_text((folder / report).read_text().replace(f"{folder}/", ""))
    for logs in folder.glob("checkpoints/*/logs"):
        shutil.rmtree(logs)


def run_frozen(build, folder):
    """Packs a regular checkpoint of frozen.py, which has format 3, with the file of frozen tensors."""
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run([build / "grapevine", "run", "--workers", "1", "--set", "checkpoint.everySeconds=1", "--",
                        sys.executable, folder / "frozen.py", "7"], cwd=scratch, env=ENVIRONMENT, check=True)
        (frozen,) = pathlib.Path(scratch).glob("checkpoints/*/frozen")
        with tarfile.open(folder / "frozen.tar.xz", "w:xz") as archive:
            for path in min(frozen.parent.glob("*.safetensors")), frozen:
                archive.add(path, path.relative_to(scratch))


def main():
    build = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ROOT / "build/release").resolve()
    records = [path.parent for path in HERE.glob("*/surface.json")]
    before = max(records, key=lambda record: [int(part) for part in record.name.split(".")])
    record = HERE / VERSION
    shutil.copytree(before, record, ignore=shutil.ignore_patterns("checkpoints", "*.toml"))  # fails if it exists
    for file in "crds/trainingjobs.yaml", "crds/communicationgraphs.yaml", "charts/grapevine/values.schema.json":
        shutil.copy(ROOT / file, record)
    shutil.copy(ROOT / "charts/grapevine/values.yaml", record / "values/all.yaml")
    (record / "surface.json").write_text(json.dumps(surface.surface(ROOT, build), indent=1) + "\n")
    (record / "metrics.json").write_text(
        told(build, "monitoring/monitoring_test", "WhatAReleaseExportedStillIs", "exported"))
    (record / "authority.json").write_text(
        told(build, "operator/authority/operator_authority_test", "OpensWhatEachReleaseHasWritten", "written"))
    run(build, record / "run")
    run_frozen(build, record / "run")


if __name__ == "__main__":
    main()
