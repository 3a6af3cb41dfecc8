#!/usr/bin/env python3
"""Runs the examples and whole-job tests of an earlier release against today's programs. See README.md.

usage: released.py unpack RELEASE
       released.py run RELEASE KIND [WORD...]    WORD: only the suites that contain one of these

`./dev released` calls it, and provides the programs, the tools, the nodes and the cluster.
"""

import io
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time

import tomllib

import outcomes
from record import HERE, ROOT, VERSION

PROGRAMS = ROOT / "build/release"
TREES = ROOT / "build/released"
PRODUCT = ("python", "pyproject.toml", "charts", "crds", "monitoring", "build/wheel")  # taken from today's tree
TEST_NAME = re.compile(r"(?:^    def (?=test)|^TEST\w*\(\w+,\s+)(\w+)", re.M)


def settings(release, name):
    file = HERE / release / f"{name}.toml"
    return tomllib.loads(file.read_text()) if file.exists() else {}


def remove(path):
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def unpack(release):
    """Keeps what was built in the release's tree."""
    tree, tests = TREES / release, settings(release, "tests")
    archive = subprocess.run(["git", "archive", tests["commit"]], cwd=ROOT, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"this clone lacks the commit of release {release}; run: git fetch --unshallow")
    (tree / "build").mkdir(parents=True, exist_ok=True)
    for path in set(tree.iterdir()) - {tree / "build"}:
        remove(path)
    tarfile.open(fileobj=io.BytesIO(archive.stdout)).extractall(tree)
    for name in PRODUCT:
        remove(tree / name)
        subprocess.run(["cp", "-a", ROOT / name, tree / name], check=True)  # kubectl does not follow a link
    shutil.copy(HERE / "example_jobs.py", tree / "tests/python/example_jobs_test.py")
    use_todays_programs(tree / tests["programs"]["folder"] / "CMakeLists.txt")
    for name, pairs in *settings(release, "replacements").items(), *settings(release, "messages").items():
        text = (tree / name).read_text()
        for old, new in pairs:
            if old not in text:
                sys.exit(f"{name} of release {release} does not contain {old!r}, which is to be replaced")
            text = text.replace(old, new)
        (tree / name).write_text(text)


def use_todays_programs(rules):
    text = re.sub(r"\$<TARGET_FILE:(grapevine|grapevine-worker)>", lambda found: str(PROGRAMS / found[1]),
                  rules.read_text().replace("${PROJECT_VERSION}", VERSION))
    text = re.sub(r" grapevine(-worker)?(?=[ )])", "", text)
    rules.write_text(re.sub(r"add_dependencies\(\S+\)", "", text))


def build(tree, targets):
    environment = {**os.environ, "CCACHE_BASEDIR": str(tree)}
    for command in ["cmake", "--preset", "release", "--log-level=WARNING"], ["ninja", "-C", "build/release", *targets]:
        subprocess.run(command, cwd=tree, env=environment, check=True)


def run_suite(tree, kind, folder, suite):
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "python"), "PYTHONDONTWRITEBYTECODE": "1",
                   "GRAPEVINE_PROGRAMS": str(PROGRAMS), "GRAPEVINE_WORKER": str(PROGRAMS / "grapevine-worker"),
                   "GRAPEVINE_WHEELS": str(ROOT / "build/wheel")} if kind == "python" else None
    with tempfile.NamedTemporaryFile("r", suffix=".xml") as report:
        if kind == "programs":
            command = [tree / "build/release" / folder / suite, f"--gtest_output=xml:{report.name}"]
        else:
            command = [sys.executable, "-m", "pytest", f"--junit-xml={report.name}",
                       *(f"{folder}/{each}" for each in suite.split())]
        ended = subprocess.run(command, cwd=tree, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, errors="replace")
        return outcomes.of_suite(suite, ended.returncode, report.read()), ended.stdout


def run(release, kind, *words):
    tree, tests = TREES / release, settings(release, "tests")
    folder, expected = tests[kind]["folder"], [outcomes.Expected(**each) for each in tests.get("expected", [])]
    suites = [suite for suite in tests[kind]["suites"] if not words or any(word in suite for word in words)]
    if not suites:
        sys.exit(f"{release}/tests.toml has no suite of the kind {kind} with one of these words: {' '.join(words)}")
    if kind == "programs":
        build(tree, suites)
    found = []
    for suite in suites:
        began = time.monotonic()
        own, output = run_suite(tree, kind, folder, suite)
        if any(outcomes.is_break(each, expected) for each in own):
            print(output)
        print(f"{release} {kind}: {suite.split()[0]} took {time.monotonic() - began:.0f} s", flush=True)
        found += own
    for each in found:
        if each.failures or each.skipped:
            verdict = "BROKEN" if outcomes.is_break(each, expected) else "expected" if each.failures else "skipped"
            print(f"{verdict}: {each.case}")
    names = [name for file in (tree / folder).glob("*_test.*") for name in TEST_NAME.findall(file.read_text())]
    print(f"release {release}, {kind}: {outcomes.summary(found, expected, names)}")
    return any(outcomes.is_break(each, expected) for each in found)


if __name__ == "__main__":
    sys.exit({"unpack": unpack, "run": run}[sys.argv[1]](*sys.argv[2:]))
