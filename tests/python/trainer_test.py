# labels: slow each_change frameworks two_cores also_earlier also_oldest
"""Tests whole jobs with Hugging Face's Trainer. trainer_steps_test.py has the exact steps of all other cases."""

import json
import unittest

from runs import RunTest


class Test(RunTest):
    def test_an_unchanged_script_evaluates_and_saves_at_each_multiple_although_the_chief_is_killed(self):
        report = self.run_script("finetune.py", "--workers", "3", through=["-m", "grapevine"], compiler=True,
                                 MEMBERS="3", KILL_AT="150", arguments=[
            "--max_steps", "300", "--lr_scheduler_type", "cosine", "--warmup_steps", "50", "--eval_strategy", "steps",
            "--eval_steps", "50", "--save_steps", "50", "--load_best_model_at_end", "1", "--logging_steps", "50"])
        (found,) = map(json.loads, self.saved())
        self.assertEqual((found["step"], found["scheduled"], report["members"]["lost"]), (300, 300, 1))
        steps = [entry["step"] for entry in found["history"] if "eval_loss" in entry]
        self.assertEqual(steps, list(range(50, 301, 50)))
        saved = {path.name for path in (self.folder / "out").iterdir()}
        self.assertEqual(saved, {f"checkpoint-{step}" for step in steps})
        for folder in saved:
            self.assertTrue((self.folder / "out" / folder / "trainer_state.json").exists())
        losses = {f"out/checkpoint-{entry['step']}": entry["eval_loss"] for entry in found["history"]
                  if "eval_loss" in entry}
        self.assertEqual(found["best"], min(losses, key=losses.get))
        self.assertAlmostEqual(found["evaluated"], min(losses.values()), places=4)
        self.assertAlmostEqual(report["loss"], min(losses.values()), places=4)
        self.assertGreater(report["accuracy"], 0.9)

    def test_workers_with_the_callback_have_any_number_of_ranks_and_any_batch_size(self):
        report = self.run_sizes(["ddp:2:10", "plain:1:4"], script="finetune.py", CALLBACK="1", arguments=[
            "--num_train_epochs", "12", "--eval_strategy", "epoch", "--save_strategy", "epoch",
            "--load_best_model_at_end", "1"])
        (found,) = map(json.loads, self.saved())
        self.assertEqual((found["step"], found["scheduled"]), (12 * 13, 12 * 13))  # on the worker with two ranks
        self.assertEqual(report["samples"], 12 * 500)
        self.assertTrue(all(member["samples"] > 0 for member in report["per_member"]))
        self.assertAlmostEqual(found["evaluated"], report["loss"], places=4)
        self.assertGreater(report["accuracy"], 0.9)
        self.assertTrue((self.folder / "final/model.safetensors").exists())


if __name__ == "__main__":
    unittest.main()
