#!/usr/bin/env python3
"""Tests that README.md and docs/ say what is so."""

import pathlib
import re
import unittest

import api_reference

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]

# Who names reasons of conditions and events. Those left out name only what is Kubernetes' own.
SOURCES = ["api/meeting.h", "operator/assembly/job_engine.cc", "operator/coordinator/*.cc",
           "operator/training_job/**/*.cc", "operator/training_job/policy/gang_admission.h", "worker/assembly/*.cc"]
OTHERS = {"claims.cc", "auxiliary_resources.cc", "lost_nodes.cc", "make_pod.cc", "node_timeout.cc", "pod_group.cc",
          "pod_problems.cc", "pod_reader.cc"}


def reasons_in_sources():
    files = [file for pattern in SOURCES for file in ROOT.glob(pattern) if file.name not in OTHERS]
    named = {word for file in files for word in re.findall(r'"((?:[A-Z][a-z]+)+)"', file.read_text())}
    types = re.findall(r'constexpr char k\w+\[\] = "(\w+)"', (ROOT / "api/training_job.h").read_text())
    return named.union(types) - {"True", "False"}


def anchors(page):
    return {api_reference.anchor(heading) for heading in re.findall(r"^#+ (.+)", page.read_text(), re.M)}


class DocsTest(unittest.TestCase):
    maxDiff = None

    def test_the_api_reference_is_what_the_schemas_say(self):
        self.assertEqual((ROOT / "docs/api-reference.md").read_text(), api_reference.reference(),
                         "to renew it: python3 tests/docs/api_reference.py >docs/api-reference.md")

    def test_each_reason_is_explained_and_none_is_made_up(self):
        page = (ROOT / "docs/troubleshooting.md").read_text()
        self.assertEqual(set(re.findall(r"^- `(\w+)`", page, re.M)), reasons_in_sources())

    def test_links_lead_somewhere(self):
        for page in {*PAGES, *ROOT.glob("*/README.md")}:
            for link in re.findall(r"\]\((?!https?://)([^)]+)\)", page.read_text()):
                with self.subTest(page=page.relative_to(ROOT), link=link):
                    path, _, anchor = link.partition("#")
                    target = page.parent / path if path else page
                    self.assertTrue(target.exists(), "is not there")
                    self.assertTrue(not anchor or anchor in anchors(target), "has no such heading")

    def test_files_that_are_named_exist(self):
        folders = "|".join(re.findall(r"\]\((\w+)\)", PAGES[0].read_text()))  # users have others beside them
        self.assertIn("operator", folders)
        for page in PAGES:
            for path in re.findall(rf"(?<![\w./-])(?:{folders})/[\w./-]*\w", page.read_text()):
                with self.subTest(page=page.name, path=path):
                    self.assertTrue((ROOT / path).exists(), "is not there")

    def test_each_yaml_block_names_its_kind(self):
        """The tests on a cluster apply them all."""
        for page in (ROOT / "docs").glob("*.md"):
            for block in re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.M | re.S):
                with self.subTest(page=page.name, block=block):
                    self.assertRegex(block, r"(?m)^apiVersion: .*\nkind: ")

    def test_each_page_is_in_the_index(self):
        index = (ROOT / "docs/README.md").read_text()
        for page in (ROOT / "docs").glob("*.md"):
            self.assertTrue(page.name == "README.md" or f"({page.name})" in index, page.name)


if __name__ == "__main__":
    unittest.main()
