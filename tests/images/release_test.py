"""Tests the checks of `./dev release`, in a small repository whose wheels, images and chart are fakes."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]
ARCHITECTURE = subprocess.run(["dpkg", "--print-architecture"], capture_output=True, text=True).stdout.strip()
CHART = "charts/grapevine/Chart.yaml"
# A test changes what they do with the variables in capitals.
FAKE_BUILDS = r"""
wheel() {
  mkdir -p build/wheel/small build/release
  touch build/wheel/grapevine_train-1.2.3-py3-none-manylinux.whl
  touch "build/wheel/small/grapevine_train-${PACKAGE:-1.2.3}-py3-none-any.whl"
  printf '#!/bin/sh\necho grapevine 1.2.3\n' >build/release/grapevine
  printf '#!/bin/sh\necho grapevine-worker %s\n' "${WORKER:-1.2.3}" >build/release/grapevine-worker
  chmod +x build/release/*
}
images() {
  mkdir -p build/images
  touch build/images/grapevine{,-worker${1:+-$1}}.{tar,spdx.json}
  eval "${DURING_IMAGES:-}"
  true # a failure above must end the build by itself
}
"""
FAKE_TOOLS = r"""
tools() {
  mkdir -p "$kubernetes"
  printf '#!/bin/sh\ntouch "$4/grapevine-1.2.3.tgz"\n' >"$kubernetes/helm"
  chmod +x "$kubernetes/helm"
}
"""


class ReleaseTest(unittest.TestCase):
    def setUp(self):
        home = self.enterContext(tempfile.TemporaryDirectory())
        self.environment = {"HOME": home, "PATH": os.environ["PATH"]}
        self.root = pathlib.Path(home, "repository")
        self.dist = self.root / "build/dist"
        self.write({
            ".gitignore": "/build/\n", "CMakeLists.txt": "project(grapevine VERSION 1.2.3 LANGUAGES C CXX)\n",
            CHART: 'version: 1.2.3\nappVersion: "1.2.3"\n', "images/images.sh": FAKE_BUILDS,
            "tests/tools/tools.sh": FAKE_TOOLS, "tests/tidy/lint.sh": "", "tests/machines/machines.sh": "",
            "tests/bench/bench.sh": "",
            "tests/images/dist_test.py": "import os, sys; sys.exit(os.environ.get('DIST_TEST_FAILURE'))"})
        for name in ("dev", "images/release.sh"):
            shutil.copy(SOURCE / name, self.root / name)
        self.git("init")
        self.git("config", "user.name", "Test")
        self.git("config", "user.email", "test@example.com")
        self.commit()

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def git(self, *arguments):
        subprocess.run(["git", *arguments], cwd=self.root, env=self.environment, check=True, capture_output=True)

    def commit(self):
        self.git("add", ".")
        self.git("commit", "-m", "change")

    def release(self, *arguments, **variables):
        return subprocess.run([self.root / "dev", "release", *arguments], env=self.environment | variables,
                              capture_output=True, text=True)

    def assert_builds(self, *arguments):
        ended = self.release(*arguments)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended.stderr

    def assert_fails(self, message, *arguments, **variables):
        ended = self.release(*arguments, **variables)
        self.assertNotEqual(ended.returncode, 0)
        self.assertIn(message, ended.stderr)
        self.assertEqual(list(self.root.glob("build/dist*")), [])

    def test_the_folder_has_all_files_and_their_checksums(self):
        self.assertIn("HEAD has no tag v1.2.3", self.assert_builds())
        files = ["grapevine-1.2.3.tgz", *(f"grapevine_train-1.2.3-py3-none-{tag}.whl" for tag in ("any", "manylinux")),
                 *(f"{image}-1.2.3-{ARCHITECTURE}.{kind}" for image in ("grapevine", "grapevine-worker")
                   for kind in ("image.tar", "spdx.json"))]
        self.assertCountEqual(os.listdir(self.dist), [*files, "SHA256SUMS"])
        self.assertCountEqual(re.findall(r"(?m)^\w{64}  (.*)$", (self.dist / "SHA256SUMS").read_text()), files)

    def test_the_cuda_image_is_included_only_on_request(self):
        image = self.dist / f"grapevine-worker-cuda-1.2.3-{ARCHITECTURE}.image.tar"
        self.assert_builds("cuda")
        self.assertTrue(image.exists())
        self.assert_builds()
        self.assertFalse(image.exists())

    def test_other_arguments_are_refused(self):
        self.assert_fails("usage: ./dev release [cuda]", "1.2.3")

    def test_both_versions_of_the_chart_must_match(self):
        for field, text in {"version": "version: 1.2.4\nappVersion: 1.2.3\n",
                            "appVersion": "version: 1.2.3\nappVersion: 1.2.4\n"}.items():
            self.write({CHART: text})
            self.commit()
            self.assert_fails(f"dev: {field} in {CHART} must be 1.2.3, the version in CMakeLists.txt, got 1.2.4")

    def test_the_versions_of_the_package_and_the_programs_must_match(self):
        self.assert_fails("grapevine-worker must be 1.2.3, the version in CMakeLists.txt, got 1.2.30", WORKER="1.2.30")
        self.assert_fails("any.whl must be 1.2.3, the version in CMakeLists.txt, got 1.2", PACKAGE="1.2")

    def test_every_version_tag_on_head_must_match(self):
        self.git("tag", "v1.2.2")
        self.git("commit", "--allow-empty", "-m", "next")
        self.git("tag", "tested")
        self.git("tag", "--annotate", "-m", "release", "v1.2.3")
        for tag in ("v1.2.4", "1.2.3"):
            self.git("tag", tag)
            self.assert_fails(f"the tag on HEAD must be v1.2.3, the version in CMakeLists.txt, got {tag}")
            self.git("tag", "--delete", tag)
        self.assertNotIn("has no tag", self.assert_builds())

    def test_changed_and_untracked_files_are_refused_and_named(self):
        self.write({"new.py": "", "tests/tidy/lint.sh": "# changed\n"})
        self.assert_fails("clean working tree; commit, stash or remove these changes:\n"
                          " M tests/tidy/lint.sh\n?? new.py")

    def test_changes_during_the_build_are_refused(self):
        self.assert_fails("HEAD has changed", DURING_IMAGES="git commit --allow-empty -m next")
        self.assert_fails("?? new.py", DURING_IMAGES="touch new.py")

    def test_a_folder_without_git_is_refused(self):
        shutil.rmtree(self.root / ".git")
        self.assert_fails("must be built in a git checkout")

    def test_a_failed_build_leaves_no_folder_not_even_an_earlier_one(self):
        for variables in ({"DURING_IMAGES": "false"}, {"DURING_IMAGES": "kill -TERM $$"}, {"DIST_TEST_FAILURE": "1"}):
            with self.subTest(variables):
                self.assert_builds()
                self.assert_fails("", **variables)


if __name__ == "__main__":
    unittest.main()
