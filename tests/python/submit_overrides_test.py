# labels: slow each_change
"""Tests that `grapevine submit` treats --set, --workers and job names as `grapevine run` does.

tests/cli/files/job_file_test.cc runs the same cases through `grapevine run`.
"""

import json
import pathlib
import re
import tempfile
import unittest

from grapevine._cli.submit import job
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


if __name__ == "__main__":
    unittest.main()
