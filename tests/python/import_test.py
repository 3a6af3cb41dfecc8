# labels: also_oldest
"""Tests what `import grapevine` costs a script, and what it offers on demand."""

import importlib.util
import pathlib
import re
import subprocess
import sys
import unittest

ROOT = pathlib.Path(__file__).parents[2]


def output_of(script):
    return subprocess.run([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


class ImportTest(unittest.TestCase):
    def test_importing_the_package_does_not_import_torch(self):
        self.assertEqual(output_of("from grapevine import *; import sys; print('torch' in sys.modules)"), "False")

    @unittest.skipUnless(importlib.util.find_spec("lightning"), "needs the frameworks")
    def test_the_callbacks_need_no_import_of_their_own(self):
        script = "import grapevine as g; print(g.lightning.GossipCallback.__name__, g.transformers.__name__)"
        self.assertEqual(output_of(script), "GossipCallback grapevine.transformers")

    def test_the_version_is_that_of_the_project(self):
        version = re.search(r"project\(grapevine VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]
        self.assertEqual(output_of("import grapevine; print(grapevine.__version__)"), version)

    def test_objects_that_earlier_releases_have_pickled_load(self):
        pickled = (b"(cgrapevine._nesterov\nNesterov\n)\x81(dVlr\nF0.25\nsVmomentum\nF0.5\nsb"
                   b"cgrapevine._status\nStatus\ncgrapevine._errors\nRefused\nl.")
        script = (f"import pickle; outer, status, error = pickle.loads({pickled!r}); import grapevine as g\n"
                  "print(pickle.loads(pickle.dumps(outer)), status is g.Status, error is g.Refused)")
        self.assertEqual(output_of(script), "namespace(lr=0.25, momentum=0.5) True True")


if __name__ == "__main__":
    unittest.main()
