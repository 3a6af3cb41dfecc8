"""Tests the files of a release the way a user takes them: verifies, installs and renders them.

usage: tests/images/dist_test.py FOLDER VERSION COMMIT HELM

`./dev release` runs it.
"""

import json
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

FOLDER = pathlib.Path(sys.argv[1]).resolve()
VERSION, COMMIT, HELM = sys.argv[2:]


def output_of(*command, cwd=FOLDER):
    return subprocess.run(command, cwd=cwd, env={"PATH": "/usr/bin:/bin"}, check=True, stdout=subprocess.PIPE,
                          text=True).stdout


def json_in(archive, name):
    return json.loads(output_of("tar", "-xOf", archive, name))


class DistTest(unittest.TestCase):
    def install(self, pattern):
        """Installs the wheel into a new environment, and returns the folder with its commands."""
        [wheel] = FOLDER.glob(pattern)
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        output_of(sys.executable, "-m", "venv", folder)
        output_of(folder / "bin/python", "-m", "pip", "install", "--quiet", "--no-index", "--no-deps", wheel)
        return folder / "bin"

    def test_every_file_has_a_correct_checksum(self):
        self.assertCountEqual(output_of("sha256sum", "--check", "--strict", "SHA256SUMS").splitlines(),
                              [f"{file.name}: OK" for file in FOLDER.iterdir() if file.name != "SHA256SUMS"])

    def test_the_wheel_has_both_programs(self):
        commands = self.install("*-manylinux*.whl")
        for program in ("grapevine", "grapevine-worker"):
            self.assertEqual(output_of(commands / program, "--version"), f"{program} {VERSION}\n")

    def test_the_small_wheel_has_submit(self):
        commands = self.install("*-any.whl")
        self.assertEqual(output_of(commands / "grapevine", "--version"), f"grapevine {VERSION}\n")
        self.assertIn("--template", output_of(commands / "grapevine", "submit", "--help"))

    def test_the_images_name_the_commit(self):
        for file in FOLDER.glob("*.image.tar"):
            config = json_in(file, json_in(file, "manifest.json")[0]["Config"])
            self.assertEqual(config["config"]["Labels"]["org.opencontainers.image.revision"], COMMIT)

    def test_the_chart_uses_the_images_of_the_release(self):
        manifests = output_of(HELM, "template", "test", f"grapevine-{VERSION}.tgz", "--kube-version", "1.34.0")
        self.assertIn("name: trainingjobs.grapevine.dev", manifests)
        used = set(re.findall(r"[\"= ](grapevine(?:-worker)?:\d[\w.-]*)", manifests))
        self.assertEqual(used, {f"grapevine:{VERSION}", f"grapevine-worker:{VERSION}"})
        images = [json_in(file, "manifest.json")[0] for file in FOLDER.glob("*.image.tar")]
        tags = {tag.rpartition("/")[2] for image in images for tag in image["RepoTags"]}
        self.assertEqual(tags - {f"grapevine-worker-cuda:{VERSION}"}, used)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
