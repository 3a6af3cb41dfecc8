# labels: slow frameworks two_cores
"""Tests the loops that people write themselves: plain ones, accelerate's and Fabric's."""

import collections
import itertools
import os
import subprocess
import sys
import unittest

from runs import RunTest


class Test(RunTest):
    def seen(self):
        """How often each sample was trained on."""
        files = (self.folder / "trained").iterdir()
        return collections.Counter(map(int, itertools.chain(*(file.read_text().split() for file in files))))

    def check_prepared(self, made=180, planned=180, **environment):
        """The scheduler's steps are those of DDP with two processes, where accelerate makes two at a time."""
        report = self.run_script("prepared.py", "--workers", "2", compiler=True, **environment)
        self.assertAlmostEqual(report["metrics"]["at one"], 3, delta=0.1)
        self.assertEqual(self.seen(), dict.fromkeys(range(600), 3))
        batches, steps, totals = zip(*(map(int, line.split()) for line in self.saved()), strict=True)
        self.assertEqual((sum(batches), steps, totals), (360, (made, made), (planned, planned)))

    def test_accelerate_prepares_what_has_joined(self):
        self.check_prepared(LOOP="accelerate", JOIN="before")

    def test_what_accelerate_has_prepared_joins(self):
        self.check_prepared(LOOP="accelerate", JOIN="after")

    def test_accelerate_has_several_ranks(self):
        for join in ("before", "after"):
            with self.subTest(join):
                self.setUp()
                report = self.run_sizes(["ddp:2:5"], script="prepared.py", LOOP="accelerate", JOIN=join)
                self.assertAlmostEqual(report["metrics"]["at one"], 3, delta=0.1)
                self.assertEqual(self.seen(), dict.fromkeys(range(600), 3))
                self.assertEqual(self.saved(), ["180 180 180"] * 2)  # the schedule ends with the last batch

    def test_fabric_sets_up_what_has_joined(self):
        self.check_prepared(made=90, planned=90, LOOP="fabric", JOIN="before")

    def test_what_fabric_has_set_up_joins(self):
        self.check_prepared(made=90, LOOP="fabric", JOIN="after")

    def test_accelerate_chooses_the_device(self):
        script = ("import accelerate, grapevine, torch\n"
                  "accelerator = accelerate.Accelerator(cpu=True)\n"
                  "accelerate.PartialState().device = torch.device('meta')\n"
                  "loader = torch.utils.data.DataLoader(torch.ones(4))\n"
                  "loader = accelerator.prepare(grapevine.share(loader, length=2))\n"
                  "print([batch.device.type for batch in loader])")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("GRAPEVINE")}
        said = subprocess.run([sys.executable, "-c", script], env=environment, stdout=subprocess.PIPE, text=True)
        self.assertEqual(said.stdout.strip(), "['meta', 'meta']")

    def test_workers_share_out_the_batches_of_any_sampler(self):
        self.run_script("sampled.py", "--workers", "2", KIND="groups", EPOCHS="2")
        self.assertEqual(self.seen(), dict.fromkeys(range(1000), 2))

    def test_workers_train_on_different_batches_of_a_stream(self):
        self.run_script("sampled.py", "--workers", "2", KIND="20", EPOCHS="2")
        self.assertEqual(self.seen(), dict.fromkeys(range(1000), 2))

    def test_a_replacement_and_a_resumed_job_continue_in_a_stream(self):
        first = self.run_script("streamed.py", "--workers", "2", status=130, STOP="1")
        self.assertLess(len(self.saved()), 4000)
        self.run_script("streamed.py", "--workers", "2", "--resume", first["uid"])
        self.assertEqual(sorted(map(int, self.saved())), list(range(4000)))

    def test_another_worker_gets_the_turn_of_a_lost_one(self):
        self.run_script("turns.py", "--workers", "3")
        turns = [member for member, _ in itertools.groupby(self.saved())]
        self.assertEqual(len(turns), 2)  # one after the other


if __name__ == "__main__":
    unittest.main()
