#!/usr/bin/env python3
"""Tests that no failure of a release's test goes unnoticed."""

import unittest

import outcomes

REPORT = """<testsuites><testsuite>
  <testcase classname="tests.python.a_test.Test" name="test_passes"/>
  <testcase classname="tests.python.a_test.Test" name="test_skipped"><skipped/></testcase>
  <testcase classname="tests.python.a_test.Test" name="test_raises"><error message="no file"/></testcase>
  <testcase classname="Run" name="Fails"><failure message="1 != 0"/><failure message="">no report</failure></testcase>
</testsuite></testsuites>"""
PASSED = '<testsuite><testcase classname="Run" name="Passes"/></testsuite>'


def expect(case, *messages):
    return [outcomes.Expected(case, message, "corrected result", "") for message in messages]


def broken(found, expected=()):
    return [each.case for each in found if outcomes.is_break(each, expected)]


class Test(unittest.TestCase):
    def test_a_case_is_broken_unless_each_of_its_failures_is_expected(self):
        found, raises = outcomes.read(REPORT), "a_test.Test.test_raises"
        self.assertEqual(broken(found), [raises, "Run.Fails"])
        self.assertEqual(broken(found, expect("Run.Fails", "1 != 0")), [raises, "Run.Fails"])
        self.assertEqual(broken(found, expect("Run.Fails", "1 != 0", "no ")), [raises])

    def test_a_suite_that_crashes_or_has_no_case_is_broken(self):
        for status, report in (-11, ""), (1, PASSED), (0, "<testsuites/>"):
            self.assertEqual(broken(outcomes.of_suite("suite", status, report)), ["suite"])
        self.assertEqual(broken(outcomes.of_suite("suite", 0, PASSED)), [])

    def test_skipped_cases_count_as_left_out(self):
        names = ["test_passes", "test_skipped", "test_raises", "Fails", "test_private"]
        self.assertEqual(outcomes.summary(outcomes.read(REPORT), expect("a_test.Test.test_raises", "no file"), names),
                         "3 cases ran: 1 passed, 1 failed as expected, 1 broken; 2 left out")

    def test_other_causes_are_refused(self):
        with self.assertRaisesRegex(ValueError, "the cause of Run.Fails must be one of"):
            outcomes.Expected("Run.Fails", "", "documented", "")


if __name__ == "__main__":
    unittest.main()
