# labels: slow frameworks also_oldest
"""Tests that a framework's copies of its model have the weights of `--from`, or of the job that is resumed."""

import importlib.util
import json
import unittest

import torch

from runs import RunTest


class Test(RunTest):
    def fit(self, *options, **variables):
        """The weight that each copy had at the first batch, and the model's last one."""
        self.run_script("lightning_copies.py", *options, compiler=True, **variables)
        return json.loads((self.folder / "saved").read_text())

    def test_lightning_copies_the_weights_of_from_in_setup_and_those_of_a_resume_after_it(self):
        first = self.fit("--name", "first", STEPS="3")
        self.assertEqual((first["start"]["teacher"], first["end"]), (1, 4))
        second = self.fit("--from", "first", "--name", "second", STEPS="2")
        self.assertEqual(second["start"], dict.fromkeys(first["start"], 4) | {"head": 3})
        resumed = self.fit("--resume", self.uid(), STEPS="3")
        self.assertEqual(resumed["start"], {**second["start"], "model": 6, "head": 5, "on_fit_start": 6,
                                            "configure_optimizers": 6})

    def test_a_teacher_that_the_other_run_did_not_have_is_a_copy_too(self):
        self.fit("--name", "first", STEPS="3", TEACHER="")
        self.assertEqual(self.fit("--from", "first", STEPS="1")["start"]["teacher"], 4)

    def dpo(self, *options, **variables):
        self.run_script("reference_model.py", *options, through=["-m", "grapevine"], compiler=True, **variables)
        return torch.load(self.folder / "saved")

    def uid(self):
        return json.loads((self.folder / "report.json").read_text())["uid"]

    @unittest.skipUnless(importlib.util.find_spec("trl"), "needs TRL")
    def test_the_reference_of_dpo_is_the_model_at_the_start_of_its_run(self):
        first = self.dpo("--name", "first")
        self.assertFalse(first["end"].equal(first["start"]))
        for reference in "precomputed", "copied", "files":
            with self.subTest(reference):
                second = self.dpo("--from", "first", REFERENCE=reference)
                self.assertTrue(second["start"].equal(first["end"]))
                self.assertAlmostEqual(second["margins"][0], 0, places=4)
        resumed = self.dpo("--resume", self.uid(), STEPS="6")
        self.assertTrue(resumed["start"].equal(second["end"]) and resumed["reference"].equal(first["end"]))

    @unittest.skipUnless(importlib.util.find_spec("trl"), "needs TRL")
    def test_dpo_of_an_adapter_is_refused(self):
        self.dpo("--name", "first", ADAPTER="1")
        self.dpo("--from", "first", ADAPTER="1", status=1)
        self.assertIn("would stay the base model", (self.folder / "errors").read_text())


if __name__ == "__main__":
    unittest.main()
