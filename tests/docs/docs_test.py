#!/usr/bin/env python3
"""Tests that the manual agrees with the sources, that its links work, and that it uses the glossary's terms."""

import pathlib
import re
import unittest

import api_reference
import environment_reference
import generate
import limits_reference

ROOT = pathlib.Path(__file__).resolve().parents[2]
MANUAL = sorted((ROOT / "docs").rglob("*.md"))
PAGES = [*(ROOT / f"{name}.md" for name in ("README", "CHANGELOG", "CONTRIBUTING", "SECURITY")), *MANUAL]
HAND_WRITTEN = [page for page in PAGES if page.name not in (*generate.FROM_SOURCES, "cli.md")]
COMPATIBILITY = ROOT / "docs/reference/compatibility.md"
PRODUCT = "api", "base", "charts", "cli", "images", "operator", "python", "worker"

# Patterns of terms that the manual does not use, and what it says instead.
RETIRED = {
    r"data epochs?": "epoch", r"rosters?": "membership", r"hub": "coordinator", r"guests?": "script",
    r"thin links?": "slow link", r"allowed (is|are)": "must be", r"speakers?": "chief", r"torn": "interrupted",
    r"donors?|joiners?": "worker", r"first machine": "head", r"the page": "web UI",
}

# Who names reasons of conditions and events. Those left out name only what is Kubernetes' own.
SOURCES = ["api/meeting.h", "operator/assembly/job_engine.cc", "operator/coordinator/*.cc",
           "operator/training_job/**/*.cc", "operator/training_job/policy/gang_admission.h",
           "operator/training_job/policy/protocol_mismatch.h", "worker/assembly/*.cc"]
OTHERS = {"claims.cc", "auxiliary_resources.cc", "lost_nodes.cc", "make_pod.cc", "node_timeout.cc", "pod_group.cc",
          "pod_problems.cc", "pod_reader.cc"}


def script_warnings_in_sources():
    package = "".join(file.read_text() for file in (ROOT / "python/grapevine").rglob("*.py"))
    return {*re.findall(r'warn\(\s*"((?:[A-Z][a-z]+)+)",', package),
            *re.findall(r'Warn\(member, "(\w+)"', (ROOT / "operator/coordinator/job_health.cc").read_text())}


def reasons_in_sources():
    files = [file for pattern in SOURCES for file in ROOT.glob(pattern) if file.name not in OTHERS]
    named = {word for file in files for word in re.findall(r'"((?:[A-Z][a-z]+)+)"', file.read_text())}
    types = re.findall(r'constexpr char k\w+\[\] = "(\w+)"', (ROOT / "api/training_job.h").read_text())
    types += re.findall(r'constexpr char k\w+\[\] = "(\w+)"', (ROOT / "api/worker_health.h").read_text())
    return named.union(types) - {"True", "False", "Auto"} - script_warnings_in_sources()


def variables_in_sources():
    """Names of variables are in quotes, unlike those of macros and of CMake's options."""
    files = [file for folder in PRODUCT for file in (ROOT / folder).rglob("*")
             if file.suffix in (".cc", ".cu", ".h", ".py", ".yaml")]
    return {name for file in files for name in re.findall(r"""["'](GRAPEVINE_\w+)["']""", file.read_text())}


def prose(page):
    """A page on one line, without code, where released names may appear, and without the targets of links."""
    return " ".join(re.sub(r"```.*?```|`[^`]*`|\]\([^)]*\)", "", page.read_text(), flags=re.S).split())


def anchors(page):
    return {api_reference.anchor(heading) for heading in re.findall(r"^#+ (.+)", page.read_text(), re.M)}


class DocsTest(unittest.TestCase):
    maxDiff = None

    def test_generated_pages_are_current(self):
        for name, reference in generate.FROM_SOURCES.items():
            with self.subTest(page=name):
                self.assertEqual((ROOT / "docs/reference" / name).read_text(), reference(), generate.OUT_OF_DATE)

    def test_each_variable_is_described_and_none_is_made_up(self):
        self.assertEqual(set(environment_reference.VARIABLES), variables_in_sources())

    def test_the_limits_have_each_number_of_the_rules_of_health(self):
        constants = re.findall(r"constexpr \w+ (\w+)", (ROOT / "api/health_rules.h").read_text())
        self.assertEqual(set(re.findall(r"{(\w+)}", limits_reference.TEMPLATE.read_text())), set(constants))

    def test_a_limit_is_read_with_its_unit_or_not_at_all(self):
        for source, text in {"k = 90s;": "90 s", "k = 120s;": "2 min", "std::chrono::seconds k{30};": "30 s",
                             "k = 0.005;": "0.005", "k = 4.0  # steps": "4", "k = 4 << 20;": "4,194,304"}.items():
            self.assertEqual(limits_reference.value(source, "k"), text)
        for source in "k = 100ms;", "k = 2 * other;", "ok = 1;", "k = 1;\nk = 2;":
            self.assertRaisesRegex(ValueError, "^k must be", limits_reference.value, source, "k")

    def test_each_guide_begins_with_code(self):
        for page in (ROOT / "docs/guides").iterdir():
            with self.subTest(page=page.name):
                self.assertLess(len(page.read_text().partition("```")[0].split()), 70)

    def test_the_sources_name_only_pages_that_exist(self):
        for folder in *PRODUCT, "examples":
            for file in (ROOT / folder).rglob("*"):
                if file.suffix in (".cc", ".h", ".md", ".py", ".yaml"):
                    named = re.findall(r"\bdocs/[\w/-]+\.md", file.read_text())
                    self.assertEqual([page for page in named if not (ROOT / page).exists()], [], file)

    def test_no_retired_term_is_used(self):
        for page in set(PAGES) - {ROOT / "docs/reference/glossary.md"}:
            text = prose(page)
            for retired, term in RETIRED.items():
                with self.subTest(page=page.name, use=term):
                    self.assertEqual([found[0] for found in re.finditer(rf"(?<![\w-])({retired})\b", text, re.I)], [])

    def test_no_page_for_users_speaks_of_earlier_releases_or_of_goals(self):
        """Except about the files that they wrote."""
        past = r"(?<!torchft )\b0\.[1-9]\.\d|\breleases? \d|\b(?:earlier|older|previous) releases?|\bgoals?\b"
        for page in PAGES:
            if page.name not in ("CONTRIBUTING.md", "development.md", "CHANGELOG.md", "formats.md"):
                with self.subTest(page=page.name):
                    self.assertEqual(re.findall(past, prose(page), re.I), [])

    def test_lines_outside_tables_have_at_most_120_columns(self):
        for page in HAND_WRITTEN:
            with self.subTest(page=page.name):
                lines = [line for line in page.read_text().splitlines() if not line.startswith("|")]
                self.assertEqual([line for line in lines if len(line) > 120], [])

    def test_each_reason_is_explained_and_none_is_made_up(self):
        page = (ROOT / "docs/troubleshooting.md").read_text()
        self.assertEqual(set(re.findall(r"^- `(\w+)`", page, re.M)), reasons_in_sources())

    def test_each_warning_of_a_script_is_explained_and_none_is_made_up(self):
        named = "".join(re.findall(r"\|[^|\n]*\|$|^Other pages explain(?:.+\n)+", COMPATIBILITY.read_text(), re.M))
        self.assertEqual(set(re.findall(r"`(\w+)`", named)), script_warnings_in_sources())

    def test_the_table_of_what_works_has_each_program_of_the_comparison(self):
        named = re.findall(r"comparison/programs/(\w+)\.py", COMPATIBILITY.read_text())
        self.assertEqual(set(named), {each.stem for each in (ROOT / "tests/comparison/programs").glob("*.py")})

    def test_links_lead_somewhere(self):
        for page in {*PAGES, *ROOT.glob("*/README.md"), *ROOT.glob("tests/*/README.md")}:
            for link in re.findall(r"\]\((?!https?://)([^)]+)\)", page.read_text()):
                with self.subTest(page=page.relative_to(ROOT), link=link):
                    path, _, anchor = link.partition("#")
                    target = page.parent / path if path else page
                    self.assertTrue(target.exists(), "is not there")
                    self.assertTrue(not anchor or anchor in anchors(target), "has no such heading")

    def test_files_that_are_named_exist(self):
        folders = "|".join(re.findall(r"\[\w+/\]\((\w+)\)", (ROOT / "CONTRIBUTING.md").read_text()))
        self.assertIn("operator", folders)
        for page in PAGES:
            for path in re.findall(rf"(?<![\w./-])(?:{folders})/[\w./-]*\w", page.read_text()):
                with self.subTest(page=page.name, path=path):
                    self.assertTrue((ROOT / path).exists(), "is not there")

    def test_each_yaml_block_names_its_kind(self):
        """The tests on a cluster apply them all."""
        for page in MANUAL:
            for block in re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.M | re.S):
                with self.subTest(page=page.name, block=block):
                    self.assertRegex(block, r"(?m)^apiVersion: .*\nkind: ")

    def test_each_page_is_in_the_index(self):
        index = (ROOT / "docs/README.md").read_text()
        for page in MANUAL:
            self.assertTrue(page.name == "README.md" or f"({page.relative_to(ROOT / 'docs')})" in index, page.name)


if __name__ == "__main__":
    unittest.main()
