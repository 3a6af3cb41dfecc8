"""Tests that `grapevine submit` treats --set, --workers and job names as `grapevine run` does.

tests/cli/files/job_file_test.cc runs the same cases through `grapevine run`.
"""

import json
import pathlib
import tempfile
import unittest

from grapevine._cli.submit import job
from grapevine._cli.submit.arguments import parse
from grapevine._cli.submit.terminal import Problem

CASES = json.loads((pathlib.Path(__file__).parents[1] / "cli/files/override_cases.json").read_bytes())


class OverridesTest(unittest.TestCase):
    def test_names(self):
        for case in CASES["names"]:
            with self.subTest(case):
                name = job.describe(parse(["--image", "any", "--", *case["command"]]))["metadata"]["name"]
                self.assertEqual(name.rpartition("-")[0], case["name"])  # without the random suffix

    def test_overrides(self):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "job.yaml")
        file.write_text(json.dumps(CASES["job"]))
        for case in CASES["overrides"]:
            workers = [f"--workers={case['workers']}"] if "workers" in case else []
            options = parse([str(file), *workers, *(f"--set={each}" for each in case.get("set", []))])
            with self.subTest(case):
                if "expected" not in case:
                    self.assertRaises(Problem, job.describe, options)
                    continue
                spec = job.describe(options)["spec"]
                actual = {path: job.at(spec, *path.split("/")[1:]) for path in case["expected"]}
                self.assertEqual(actual, case["expected"])


if __name__ == "__main__":
    unittest.main()
