# labels: slow each_change
"""Tests that `grapevine submit` treats YAML, --set, --workers and job names as `grapevine run` does.

tests/cli/files/job_file_test.cc runs the same cases through `grapevine run`.
"""

import json
import os
import pathlib
import random
import re
import subprocess
import tempfile
import unittest

from grapevine._cli.submit import job, yaml_text
from grapevine._cli.submit.arguments import parse
from grapevine._cli.submit.terminal import Problem

CASES = json.loads((pathlib.Path(__file__).parents[1] / "cli/files/override_cases.json").read_bytes())


def at_pointer(value, pointer):
    for key in pointer.split("/")[1:]:
        value = value[int(key)] if isinstance(value, list) else job.at(value, key)
    return value


class OverridesTest(unittest.TestCase):
    def test_names(self):
        for case in CASES["names"]:
            with self.subTest(case):
                self.assertEqual(job.stem(parse(["--", *case["command"]])), case["name"])

    def test_overrides(self):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "job.yaml")
        file.write_text(json.dumps(CASES["job"]))
        for case in CASES["overrides"]:
            workers = [f"--workers={case['workers']}"] if "workers" in case else []
            options = parse([str(file), *workers, *(f"--set={each}" for each in case.get("set", []))])
            with self.subTest(case):
                if "expected" not in case:
                    self.assertRaisesRegex(Problem, re.escape(case.get("error", "")), job.describe, options)
                    continue
                spec = job.describe(options)["spec"]
                actual = {path: at_pointer(spec, path) for path in case["expected"]}
                # As text, since True equals 1.
                self.assertEqual(json.dumps(actual, sort_keys=True), json.dumps(case["expected"], sort_keys=True))

    def test_run_reads_the_same_values(self):
        parts = [*"0011789.._+-eExobfyN~", "0x", "0o", "0b", "1e3", "1e-3", "on", "No", "nULL", "null", "inf", "1:30"]
        chance = random.Random(1)
        words = {"".join(chance.choices(parts, k=chance.randint(1, 4))) for _ in range(3000)} - {"-"}
        values = [*sorted(words), "'y'", "!!str 1", "!!int '1'", "2026-01-02", "{y: n, 1: 2}", "[&a 1, *a]",
                  "{a: 1, <<: {a: 2}}", "{<<: [{a: 1}, {a: 2, b: 3}], b: 4}", "{'<<': 1}"]
        for start in range(0, len(values), 100):
            self.compare(values[start:start + 100])

    def compare(self, values):
        """`run` rejects labels that are lists, and prints up to 100 of them."""
        text = f"apiVersion: {job.API_VERSION}\nkind: TrainingJob\nmetadata:\n  name: a\n  labels:\n" + "".join(
            f"    k{index}:\n    - {value}\n" for index, value in enumerate(values))
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "job.yaml").write_text(text)
        said = subprocess.run([pathlib.Path(os.environ["GRAPEVINE_PROGRAMS"], "grapevine"), "run", "job.yaml"],
                              cwd=folder, capture_output=True, text=True).stderr
        of_run = dict(re.findall(r"labels\.(k\d+) must be a string, got (\[.*\])", said))
        self.assertEqual(len(of_run), len(values), said[:1000])
        for value, (key, [read]) in zip(values, yaml_text.read(text, "job")[0]["metadata"]["labels"].items(),
                                        strict=True):
            [expected] = json.loads(of_run[key])
            self.assertEqual((read, isinstance(read, bool)), (expected, isinstance(expected, bool)), value)


if __name__ == "__main__":
    unittest.main()
