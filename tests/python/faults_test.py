# labels: slow
"""Tests what becomes of scripts with faults."""

import unittest

from runs import RunTest


class Test(RunTest):
    def test_a_faulty_script_fails_with_the_cause(self):
        for fault, words in {
            "raise": "ValueError: the cat ate the batch",
            "long error": "ValueError: the cause",
            "join twice": "join() was already called",
            "shape": "weight must keep its shape [1, 3], got [2, 3]",
            "other optimizer": "this optimizer updates the model but was not passed to join()",
            "stray": "the optimizer updates 1 tensors that belong to no model passed to join()",
            "new group": "a parameter group was added after the first epoch began",
            "memory": "can't allocate memory",
            "no finish": "grapevine.finish()",
            "no worker": "grapevine-worker was killed by signal 9; the last line of its log: ",
        }.items():
            with self.subTest(fault):
                report = self.run_script("faulty.py", "--workers", "1", "--set", "failurePolicy.maxRestarts=0",
                                         status=1, FAULTS=fault)
                self.assertIn(words, report["message"])
                if fault == "raise":
                    said = (self.folder / "output").read_text()
                    self.assertIn("left: its script has failed: " + words, said)

    def test_a_new_worker_finishes_when_the_only_one_dies_before_it_has_saved(self):
        report = self.run_script("faulty.py", "--workers", "1", FAULTS="die before saving")
        self.assertEqual(report["state"], "Succeeded")
        self.assertEqual(self.saved(), ["saved"])


if __name__ == "__main__":
    unittest.main()
