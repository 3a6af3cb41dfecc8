#!/usr/bin/env python3
"""Tests that the last release's names and schemas still hold, and that the runs of all releases resume: see README.md.

usage: promises_test.py PROGRAMS [UNITTEST'S ARGUMENTS]    PROGRAMS: the folder with grapevine and grapevine-worker
"""

import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CHART = ROOT / "charts/grapevine"
sys.path.append(str(ROOT / "tests/docs"))

import api_reference  # noqa: E402
import schemas  # noqa: E402
import surface  # noqa: E402

RELEASE = HERE / "release"
STORED = HERE / "stored"
PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve() if len(sys.argv) > 1 else ROOT / "build/release"

# What users of the last release lose, by the beginning of its line. CHANGELOG.md has the upgrade step for each.
BREAKS = ("protocol.", "reasons.GpuUnused:")


def broken(released, today):
    """A line for each thing of the last release that is gone or stricter."""
    for kind in "trainingjobs", "communicationgraphs":
        old, new = (api_reference.load(folder / f"{kind}.yaml") for folder in (RELEASE, ROOT / "crds"))
        yield from (f"{kind} {change}" for change in schemas.changed_crd(old, new))
    old, new = (json.loads((folder / "values.schema.json").read_text()) for folder in (RELEASE, CHART))
    yield from (f"values {change}" for change in schemas.changed_schema(old, new))
    yield from schemas.changed_surface(released, today)


class PromisesTest(unittest.TestCase):
    maxDiff = None

    def test_the_names_and_schemas_of_the_last_release_still_hold(self):
        lines = list(broken(json.loads((RELEASE / "surface.json").read_text()), surface.surface(ROOT, PROGRAMS)))
        self.assertEqual([line for line in lines if not line.startswith(BREAKS)], [],
                         "if users gain by this break, list it in BREAKS, and give the upgrade step in CHANGELOG.md")
        self.assertEqual([each for each in BREAKS if not any(line.startswith(each) for line in lines)], [],
                         "BREAKS has what has not changed")
        changed = {line.partition(":")[0] for line in lines}
        self.assertTrue("protocol.number" in changed or "protocol.messages" not in changed, "raise api::kProtocol")

    def test_the_run_of_each_release_resumes(self):
        reports = sorted(STORED.glob("*/job.json"))
        self.assertNotEqual(reports, [])
        for stored in reports:
            with self.subTest(stored.parent.name), tempfile.TemporaryDirectory() as folder:
                shutil.copytree(stored.with_name("checkpoints"), f"{folder}/checkpoints")
                before, report = json.loads(stored.read_text()), pathlib.Path(folder, "report.json")
                epochs = before["total_data_epochs"]
                ended = subprocess.run(
                    [PROGRAMS / "grapevine", "run", STORED / "job.yaml", "--resume", before["uid"], "--report", report,
                     "--set", f"training.epochs={epochs + 2}"],
                    cwd=folder, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
                self.assertEqual(ended.returncode, 0, ended.stdout)
                now = json.loads(report.read_text())
                self.assertEqual(now["data_epochs"], epochs + 2)
                trained = sum(member["samples"] for member in now["per_member"])
                self.assertEqual(trained, now["samples"] - before["samples"], "it began anew")
                self.assertEqual(schemas.changed_surface(shape(before), shape(now)), [])


def shape(value):
    """The schema of what is in a report."""
    if isinstance(value, dict):
        return {"type": "object", "properties": {name: shape(each) for name, each in value.items()}}
    if isinstance(value, list):
        return {"type": "array", "items": shape(value[0]) if value else {}}
    return {"type": schemas.type_of(value)}


if __name__ == "__main__":
    unittest.main()
