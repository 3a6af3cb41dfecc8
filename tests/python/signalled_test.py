# labels: slow two_cores
"""Tests that each sample is trained exactly once, whenever SIGTERM comes and whichever processes get it."""

import itertools
import random
import subprocess
import sys
import unittest

from runs import GRAPEVINE, SCRIPTS, RunTest


class Test(RunTest):
    def check(self, workers, seed):
        """Five signals in one run. They are far enough apart for each to come in a start of its own."""
        choose, kinds = random.Random(seed), itertools.islice(itertools.cycle(("run", "scripts", "all")), seed, None)
        moments = [f"{next(kinds)}:{first + choose.randrange(10)}" for first in range(4, 120, 24)]
        command = ["run", "--workers", str(workers), "--", sys.executable, SCRIPTS / "signalled.py", *moments]
        for _ in range(len(moments) + 1):
            subprocess.run([GRAPEVINE, *command], cwd=self.folder, env=self._environment(False, {}), timeout=600)
            if (self.folder / "saved").exists():
                break
            command = ["resume"]
        self.assertEqual(self.saved()[0].split(), 120 * ["1.0"], moments)
        self.assertEqual([each for each in moments if not (self.folder / "trained" / each).exists()], [])

    def test_one_worker(self):
        for seed in (0, 1):
            self.setUp()
            self.check(1, seed)

    def test_two_workers(self):
        for seed in (2, 3):
            self.setUp()
            self.check(2, seed)


if __name__ == "__main__":
    unittest.main()
