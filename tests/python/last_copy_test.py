# labels: slow two_cores
"""Tests that a job loses no step when all of its workers end with notice."""

import json
import unittest

from runs import RunTest

STEPS = 60  # of last_copy.py
EXACT = [(step, step + 1, step + 1) for step in range(STEPS)]


class Test(RunTest):
    def steps_of(self, sizes, end, *options, **more):
        """For each step that was made: the job's step, and those that the script and its optimiser have counted."""
        self.report = self.run_sizes(sizes, *options, script="last_copy.py", END=end, **more)
        return [tuple(map(int, line.split())) for line in self.saved()]

    def assert_continues_exactly(self, size, end):
        self.assertEqual(self.steps_of([size], end), EXACT)
        self.assertEqual(self.report["members"]["joined"], 2)

    def test_the_only_worker_gets_sigterm_in_the_middle_of_a_step(self):
        self.assert_continues_exactly("plain:1:1", "sigterm")

    def test_the_only_worker_raises(self):
        self.assert_continues_exactly("plain:1:1", "raise")

    def test_the_ranks_of_ddp_raise(self):
        self.assert_continues_exactly("ddp:2:1", "raise")

    def test_the_ranks_of_fsdp_raise(self):
        self.assert_continues_exactly("fsdp:2:1", "raise")

    def test_all_workers_get_sigterm(self):
        self.assertEqual(len(self.steps_of(2 * ["plain:1:1"], "sigterm")), 2 * STEPS)

    def test_a_job_that_fails_can_be_resumed_where_it_was(self):
        self.steps_of(["plain:1:1"], "raise", "--set", "failurePolicy.maxRestarts=0", status=1)
        steps = self.steps_of(["plain:1:1"], "never", "--resume", self.report["uid"])
        self.assertEqual(steps, EXACT)

    def test_a_new_chief_has_a_large_object_that_only_the_chief_changes(self):
        report = self.run_script("keeps_best.py", "--workers", "3")
        self.assertEqual((report["state"], report["warnings"]), ("Succeeded", []))
        turns = [line.split() for line in self.saved()]
        self.assertEqual([(int(epoch), float(kept)) for _, epoch, kept in turns], [(each, each) for each in range(6)])
        self.assertGreater(len({pod for pod, *_ in turns}), 1)

    def test_parameters_that_are_unfrozen_are_trained_and_averaged(self):
        report = self.run_script("unfreezes.py", "--workers", "2")
        self.assertEqual((report["state"], report["warnings"]), ("Succeeded", []))
        steps = [json.loads(line) for line in self.saved()]
        self.assertEqual(sorted(number for each in steps for number in each["samples"]), sorted(4 * [*range(400)]))
        for each in steps:
            self.assertEqual(each["trained"], [False, each["epoch"] >= 2, each["epoch"] >= 1, True])
        self.assertIn("has unfrozen parameters", (self.folder / "output").read_text())
        [log] = self.folder.glob(f"checkpoints/*/logs/{steps[-1]['pod']}.log")
        self.assertIn("averaged: 60 weights", log.read_text(), "three of the four layers")


if __name__ == "__main__":
    unittest.main()
