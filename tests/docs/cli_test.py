#!/usr/bin/env python3
"""Tests that docs/reference/cli.md is what the programs' --help says. usage: cli_test.py [PROGRAMS]"""

import re
import sys
import unittest

import cli_reference
import generate

PROGRAMS = generate.programs_folder(sys.argv[1:])


class CliTest(unittest.TestCase):
    maxDiff = None

    def test_the_reference_is_current(self):
        self.assertEqual((generate.ROOT / "docs/reference/cli.md").read_text(), cli_reference.reference(PROGRAMS),
                         generate.OUT_OF_DATE)

    def test_the_reference_has_each_command(self):
        commands = re.findall(r"^## grapevine (\w+)", cli_reference.reference(PROGRAMS), re.M)
        self.assertCountEqual(commands, ["delete", "demo", "export", "join", "list", "logs", "operator", "resume",
                                         "run", "scale", "show", "stop", "submit", "wait"])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
