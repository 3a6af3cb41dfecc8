#!/usr/bin/env python3
"""Tests on the cluster that $KUBECONFIG names: the cluster itself first, then Grapevine as a user installs it.

usage: e2e.py [-v] [CLASS[.TEST]...]
"""

import os
import subprocess
import sys
import time
import unittest

from cluster_test import ClusterTest
from faults_test import DrainTest, LeaversTest, MistakesTest, OperatorTest, PlacementTest, StartTest
from jobs import install, uninstall
from kube import get
from life_test import LifeTest, ReleaseTest
from monitoring_test import MonitoringTest
from script_test import ScriptTest
from security_test import SecurityTest
from submit_test import SubmitTest

TESTS = [ClusterTest, LifeTest, ScriptTest, SubmitTest, StartTest, PlacementTest, LeaversTest, DrainTest, MistakesTest,
         SecurityTest, MonitoringTest, OperatorTest, ReleaseTest]


def show(*command):
    """As a person would have asked; whether it can be answered or not."""
    print("\n==", *command)
    print(subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout, flush=True)


def show_what_happened():
    """What one wants to see of a cluster that is gone soon."""
    show("kubectl", "get", "nodes,pods", "-A", "-o", "wide")
    show("kubectl", "get", "trainingjobs", "-A", "-o", "yaml")
    show("kubectl", "get", "events", "-A", "--sort-by=.lastTimestamp")
    for each in get("pods", "-A")["items"]:
        logs = ["kubectl", "logs", "--all-containers", "--prefix", "--tail=100",
                "-n", each["metadata"]["namespace"], each["metadata"]["name"]]
        show(*logs)
        if any(status["restartCount"] for status in each["status"].get("containerStatuses", [])):
            show(*logs, "--previous")


class Result(unittest.TextTestResult):
    """Shows the cluster's state at the first failure, before the tests' own tidying up, and each test's time."""

    shown = False

    def startTest(self, test):
        self.started = time.monotonic()
        super().startTest(test)

    def stopTest(self, test):
        super().stopTest(test)
        self.stream.writeln(f"  {time.monotonic() - self.started:.1f} s")

    def show_once(self):
        if not Result.shown:
            Result.shown = True
            show_what_happened()

    def addError(self, test, error):
        super().addError(test, error)
        self.show_once()

    def addFailure(self, test, error):
        super().addFailure(test, error)
        self.show_once()

    def addSubTest(self, test, subtest, error):
        super().addSubTest(test, subtest, error)
        if error is not None:
            self.show_once()


def load_tests(loader, *_):
    return unittest.TestSuite(loader.loadTestsFromTestCase(each) for each in TESTS)


if __name__ == "__main__":
    if "KUBECONFIG" not in os.environ:
        sys.exit("KUBECONFIG names no cluster to try this on")
    program = unittest.main(exit=False, verbosity=2,
                            testRunner=unittest.TextTestRunner(verbosity=2, resultclass=Result))
    if install.cache_info().currsize:
        uninstall()
    sys.exit(not program.result.wasSuccessful())
