# labels: slow frameworks two_cores
"""Tests that eight workers with nothing set learn about as much as eight processes of DistributedDataParallel."""

import pathlib
import re
import subprocess
import sys
import unittest

BENCH = pathlib.Path(__file__).parents[1] / "bench"
sys.path.insert(0, str(BENCH))

import learning  # noqa: E402


class Test(unittest.TestCase):
    def test_effective_workers_are_interpolated_in_the_logarithm(self):
        ddp = {1: 2.4, 2: 2.0, 4: 1.8, 8: 1.7}.__getitem__
        for loss, workers in ((2.8, 0.5), (2.4, 1), (2.0, 2), (1.9, 8**0.5), (1.7, 8), (1.6, 16)):
            self.assertAlmostEqual(learning.effective_workers(loss, ddp, 8), workers)

    def test_eight_workers_train_a_small_gpt_as_well_as_six_and_a_half_processes_of_ddp(self):
        ended = subprocess.run([sys.executable, BENCH / "learning.py", "gpt", "--workers", "8", "--seeds", "1"],
                               capture_output=True, text=True)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        print(ended.stdout)
        self.assertGreaterEqual(float(re.search(r"8 workers: (\S+) effective workers", ended.stdout)[1]), 6.5)


if __name__ == "__main__":
    unittest.main()
