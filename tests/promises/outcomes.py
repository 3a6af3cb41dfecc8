"""Reads the outcomes of tests from JUnit reports, and tells the expected failures from breaks."""

import dataclasses
import re
import xml.etree.ElementTree as ElementTree

CAUSES = ("corrected result", "closed hole", "removed refusal or guess", "releases differ")


@dataclasses.dataclass(frozen=True)
class Outcome:
    case: str  # CLASS.TEST; for Python, MODULE.CLASS.TEST
    failures: tuple[str, ...] = ()
    skipped: bool = False


@dataclasses.dataclass(frozen=True)
class Expected:
    case: str
    message: str  # a regular expression, which each failure of the case must contain
    cause: str
    why: str

    def __post_init__(self):
        if self.cause not in CAUSES:
            raise ValueError(f"the cause of {self.case} must be one of {CAUSES}, got {self.cause!r}")


def read(report):
    """The outcomes in the text of a report of pytest or GoogleTest."""
    return [Outcome(".".join([*case.get("classname").split(".")[-2:], case.get("name")]),
                    tuple(f"{each.get('message')}\n{each.text}" for each in case if each.tag in ("failure", "error")),
                    case.find("skipped") is not None)
            for case in ElementTree.fromstring(report).iter("testcase")]


def of_suite(suite, status, report):
    """The outcomes of one process. If it crashed or found no case, that is a failure too."""
    found = read(report) if report else []
    if not found or status != 0 and not any(each.failures for each in found):
        found.append(Outcome(suite, (f"exit status {status} after {len(found)} cases",)))
    return found


def is_break(outcome, expected):
    messages = [each.message for each in expected if each.case == outcome.case]
    return any(not any(re.search(message, failure) for message in messages) for failure in outcome.failures)


def summary(outcomes, expected, names):
    """`names`: of all tests in the folder of these suites, without their classes."""
    ran = {each.case for each in outcomes if each.failures or not each.skipped}
    broken = {each.case for each in outcomes if is_break(each, expected)}
    failed = {each.case for each in outcomes if each.failures} - broken
    left_out = set(names) - {case.rpartition(".")[2].partition("/")[0] for case in ran}
    return (f"{len(ran)} cases ran: {len(ran - failed - broken)} passed, {len(failed)} failed as expected, "
            f"{len(broken)} broken; {len(left_out)} left out")
