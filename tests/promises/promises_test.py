#!/usr/bin/env python3
"""Tests that what an earlier release took and said is still so: docs/development.md lists what is promised.

usage: promises_test.py PROGRAMS [UNITTEST'S ARGUMENTS]    PROGRAMS: the folder with grapevine and grapevine-worker

Each folder beside this file is the record of one release, made by record.py. Whatever is new passes.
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

RELEASES = sorted(path.parent for path in HERE.glob("*/surface.json"))
PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve() if len(sys.argv) > 1 else ROOT / "build/release"

# What has changed all the same, by the beginning of its line, and why nobody loses by it.
REASONS = {
    "trainingjobs spec: new rule": "for algorithms and fields that no release had",
    "trainingjobs all: new rule: each name in spec.workerGroups": "for a field that no release had",
    "trainingjobs spec.training.maxGradientNorm: new rule": "the same numbers, and two words",
    "trainingjobs spec.training.maxGradientNorm: pattern": "the same numbers, and two words",
    "trainingjobs spec.training.learningRateSchedule.milestones: new rule":
        "the same order, asked for so that Kubernetes 1.29 takes the rule",
    "trainingjobs spec.exchange.encoding: its default was Float32":
        "stored jobs keep it, and new ones choose it on all links that carry it in time",
    "trainingjobs spec.exchange.perStep: its default was 1":
        "stored jobs keep it, built-in models and earlier workers still get it, and scripts learn more without it",
    "communicationgraphs status.members: x-kubernetes-list-type":
        "the operator alone writes them, all at once",
    "communicationgraphs status.members[].since: may now be left out":
        "in graphs alone that were too large to be written at all",
    "values image.registry: pattern": "all that a node can pull from, and more",
    "values image.repository: pattern": "all that it took, and a registry before it",
    "values workerImage.registry: pattern": "as image.registry",
    "values workerImage.repository: pattern": "as image.repository",
    "values resources.requests.*: minimum": "no API server takes less than nothing",
    "values resources.requests.*: pattern": "as an API server reads them: it refused the others",
    "values resources.limits.*: minimum": "as resources.requests",
    "values resources.limits.*: pattern": "as resources.requests",
    "import grapevine.join.lr_scale: its default was 'none'":
        "with it, several members learned less in an epoch than one process",
}


def broken(release, today):
    """A line for each thing of a release that is gone or stricter."""
    for kind in "trainingjobs", "communicationgraphs":
        old, new = (api_reference.load(folder / f"{kind}.yaml") for folder in (release, ROOT / "crds"))
        yield from (f"{kind} {change}" for change in schemas.changed_crd(old, new))
    old, new = (json.loads((folder / "values.schema.json").read_text()) for folder in (release, CHART))
    yield from (f"values {change}" for change in schemas.changed_schema(old, new))
    yield from schemas.changed_surface(json.loads((release / "surface.json").read_text()), today)


class PromisesTest(unittest.TestCase):
    maxDiff = None

    def test_what_a_release_took_and_said_is_still_so(self):
        today = surface.surface(ROOT, PROGRAMS)
        lines = {line: release.name for release in RELEASES for line in broken(release, today)}
        new = [f"  promised by {release}: {line}" for line, release in lines.items()
               if not line.startswith(tuple(REASONS))]
        if new:
            self.fail("\n".join(["something is gone, or takes less than it did:", *new,
                                 "Keep it beside its replacement. If this harms no user, say why in REASONS."]))
        idle = [reason for reason in REASONS if not any(line.startswith(reason) for line in lines)]
        self.assertEqual(idle, [], "REASONS for what has not changed")

    def test_a_run_of_a_release_goes_on(self):
        for release in RELEASES:
            with self.subTest(release.name), tempfile.TemporaryDirectory() as folder:
                shutil.copytree(release / "run", folder, dirs_exist_ok=True)
                before, report = json.loads((release / "run/job.json").read_text()), pathlib.Path(folder, "report.json")
                epochs = before["total_data_epochs"]
                ended = subprocess.run(
                    [PROGRAMS / "grapevine", "run", "job.yaml", "--resume", before["uid"], "--report", report,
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
