# labels: slow each_change two_cores also_oldest
"""Tests that a script trains: by two workers, and without a job."""

import os
import subprocess
import sys
import unittest

from runs import SCRIPTS, RunTest


class Test(RunTest):
    def test_two_workers_train_a_script_to_its_end(self):
        report = self.run_script("digits.py", "--workers", "2", EPOCHS="8", LOADERS="2")
        self.assertEqual(report["state"], "Succeeded")
        self.assertGreater(report["accuracy"], 0.9)
        self.assertEqual(len(self.saved()), 1)

    def test_batches_of_a_stream_are_shared_out(self):
        report = self.run_script("stream.py", "--workers", "2")
        self.assertLess(report["metrics"]["error"], 0.1)
        turns, steps, seeds = zip(*(map(int, line.split()) for line in self.saved()), strict=True)
        self.assertEqual(sum(turns), 4)
        self.assertEqual(steps, (400, 400))
        self.assertEqual(len(set(seeds)), 2)  # or both would train on the same batches

    def test_unusual_scripts_train_as_well(self):
        report = self.run_script("unusual.py", "--workers", "3")
        self.assertAlmostEqual(report["metrics"]["mean"], 2, delta=0.1)
        self.assertEqual(self.saved(), ["600"])

    def test_all_steps_reach_the_final_model(self):
        metrics = self.run_script("tuning.py", "--workers", "2")["metrics"]
        self.assertAlmostEqual(metrics["count"], 202 / 2, delta=5)  # the mean of both
        self.assertEqual(metrics["mean"], 0)
        self.assertEqual(metrics["all in order"], 1)


class AloneTest(unittest.TestCase):
    def test_the_same_script_trains_without_a_job(self):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("GRAPEVINE")}
        environment |= {"EPOCHS": "4", "OMP_NUM_THREADS": "1"}
        said = subprocess.run([sys.executable, SCRIPTS / "digits.py"], env=environment, text=True, check=True,
                              stdout=subprocess.PIPE).stdout
        name, accuracy = said.split()
        self.assertEqual(name, "accuracy")
        self.assertGreater(float(accuracy), 0.9)


if __name__ == "__main__":
    unittest.main()
