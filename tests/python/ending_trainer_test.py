# labels: slow frameworks two_cores
"""Tests that a Trainer stops early and resumes with the real sidecar, whose behaviour the fake one only assumes."""

import json
import shutil
import unittest

from runs import RunTest


class Test(RunTest):
    def train(self, *options, arguments=(), **environment):
        """The report of the run, and what the script has written down."""
        report = self.run_script("finetune.py", *options, arguments=arguments, through=["-m", "grapevine"],
                                 compiler=True, **environment)
        (saved,) = self.saved()
        return report, json.loads(saved)

    def test_a_trainer_that_stops_early_returns_its_best_model(self):
        report, found = self.train("--workers", "2", MEMBERS="2", PATIENCE="2", arguments=[
            "--num_train_epochs", "80", "--learning_rate", "3e-2", "--eval_strategy", "epoch", "--save_strategy",
            "epoch", "--load_best_model_at_end", "1", "--metric_for_best_model", "loss"])
        self.assertLess(found["step"], 80 * 25)
        best = min(entry["eval_loss"] for entry in found["history"] if "eval_loss" in entry)
        self.assertAlmostEqual(found["evaluated"], best, places=4)
        self.assertAlmostEqual(report["loss"], best, places=4)

    def test_a_job_resumes_from_a_checkpoint_of_the_trainer(self):
        arguments = ["--max_steps", "200", "--save_steps", "90", "--logging_steps", "50"]
        self.train("--workers", "1", arguments=arguments)
        (self.folder / "saved").unlink()
        shutil.rmtree(self.folder / "out/checkpoint-200")
        report, found = self.train("--workers", "3", "--set", "script.worldSize=1", "--events", "70%:kill=1",
                                   MEMBERS="3", RESUME="out/checkpoint-180",
                                   arguments=[*arguments, "--max_steps", "500"])
        self.assertEqual((found["step"], found["scheduled"]), (500, 500))
        trained = sum(member["samples"] for member in report["per_member"])
        self.assertEqual(trained, 10 * (500 - 180))
        self.assertEqual({path.name for path in (self.folder / "out").iterdir()},
                         {f"checkpoint-{step}" for step in (90, 180, 270, 360, 450, 500)})


if __name__ == "__main__":
    unittest.main()
