#!/usr/bin/env python3
"""Replaces the record in release/, and adds this release's folder to stored/. Run it on the commit that is released.

usage: record.py [BUILD]    by the Python of `./dev tools python`; BUILD: build/release, built with tests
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
RELEASE = HERE / "release"
STORED = HERE / "stored"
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
    """Runs the job and the script, each to its end. Their reports and checkpoints stay in the folder."""
    script = ["--workers", "1", "--", sys.executable, STORED / "train.py", "4"]
    for report, job in {"job.json": [STORED / "job.yaml"], "script.json": script}.items():
        subprocess.run([build / "grapevine", "run", "--report", report, *job], cwd=folder, env=ENVIRONMENT, check=True)
        (folder / report).write_text((folder / report).read_text().replace(f"{folder}/", ""))
    for stored in folder.glob("checkpoints/*"):  # without the paths of this machine
        shutil.rmtree(stored / "logs")
        (stored / "output.log").unlink()
        record = stored / "grapevine-run.json"
        record.write_text(record.read_text().replace(sys.executable, "python").replace(str(ROOT), "/grapevine"))


def run_frozen(build, folder):
    """Packs a regular checkpoint of frozen.py, with its file of frozen tensors."""
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run([build / "grapevine", "run", "--workers", "1", "--set", "checkpoint.everySeconds=1", "--",
                        sys.executable, STORED / "frozen.py", "7"], cwd=scratch, env=ENVIRONMENT, check=True)
        (frozen,) = pathlib.Path(scratch).glob("checkpoints/*/frozen")
        with tarfile.open(folder / "frozen.tar.xz", "w:xz") as archive:
            for path in min(frozen.parent.glob("*.safetensors")), frozen:
                archive.add(path, path.relative_to(scratch))


def main():
    build = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ROOT / "build/release").resolve()
    stored = STORED / VERSION
    stored.mkdir()
    for file in "crds/trainingjobs.yaml", "crds/communicationgraphs.yaml", "charts/grapevine/values.schema.json":
        shutil.copy(ROOT / file, RELEASE)
    shutil.copy(ROOT / "charts/grapevine/values.yaml", RELEASE / "values/all.yaml")
    (RELEASE / "surface.json").write_text(json.dumps(surface.surface(ROOT, build), indent=1) + "\n")
    (RELEASE / "metrics.json").write_text(
        told(build, "monitoring/monitoring_test", "WhatTheLastReleaseExportedStillIs", "exported"))
    (stored / "authority.json").write_text(
        told(build, "operator/authority/operator_authority_test", "OpensWhatEachReleaseHasWritten", "written"))
    run(build, stored)
    run_frozen(build, stored)


if __name__ == "__main__":
    main()
