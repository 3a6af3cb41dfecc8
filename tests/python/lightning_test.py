# labels: slow frameworks two_cores also_earlier also_oldest
"""Tests whole jobs with Lightning's Trainer. lightning_steps_test.py has the exact steps of all other cases."""

import csv
import json
import os
import signal
import unittest

from installed import write_entry_points
from runs import RunTest


class LightningTest(RunTest):
    def setUp(self):
        super().setUp()
        self.environment = {"PYTHONPATH": f"{write_entry_points(self.folder / 'packages')}:{os.environ['PYTHONPATH']}"}

    def fit(self, workers, **options):
        """The report of the run, what the script has written down, and the epochs and steps that it validated at."""
        report = self.run_script("litfit.py", "--workers", str(workers), arguments=[json.dumps(options)],
                                 compiler=True, MEMBERS=str(workers), **self.environment)
        validated = [tuple(map(int, line.split())) for line in (self.folder / "validated").read_text().splitlines()]
        (found,) = map(json.loads, self.saved())
        return report, found, validated


class Test(LightningTest):
    def test_an_unchanged_script_validates_and_saves_although_the_chief_is_killed(self):
        report, found, validated = self.fit(workers=3, max_epochs=6, val_check_interval=0.5, log_every_n_steps=10,
                                            lost=3, signal=signal.SIGKILL)
        steps = [step for _, step, _ in validated]
        self.assertEqual(steps, sorted(set(steps) & set(range(25, 301, 25))))
        self.assertLessEqual(set(range(50, 301, 50)), set(steps))
        self.assertGreaterEqual(len(steps), 9, steps)  # if the chief gets few batches of an epoch, two become one
        self.assertEqual(len({process for *_, process in validated}), 2)
        self.assertEqual([epoch for epoch, *_ in validated], [(step - 1) // 50 for step in steps])
        self.assertEqual({path.name for path in (self.folder / "kept").iterdir()},
                         {"last.ckpt", *(f"epoch={epoch}-step={step}.ckpt" for epoch, step, _ in validated)})
        self.assertEqual((found["step"], found["epoch"]), (300, 6))
        self.assertAlmostEqual(found["rate"], 0.001)
        with open(self.folder / "lightning_logs" / "version_0" / "metrics.csv") as file:
            rows = list(csv.DictReader(file))
        losses = {int(row["step"]) + 1: float(row["val_loss"]) for row in rows if row["val_loss"]}
        self.assertEqual(list(losses), steps)
        self.assertIn(f"step={min(losses, key=losses.get)}.ckpt", found["best"])
        logged = [int(row["step"]) + 1 for row in rows if row["train_loss"]]
        self.assertEqual([step % 10 for step in logged], [0] * len(logged))
        self.assertGreater(len(logged), 20)
        self.assertAlmostEqual(found["loss"], losses[300], places=4)
        self.assertAlmostEqual(report["loss"], losses[300], places=4)
        self.assertGreater(report["accuracy"], 0.9)
        self.assertEqual(report["samples"], 6 * 1500)

    def test_a_first_worker_that_is_late_leaves_the_role_to_the_chief(self):
        report, _, validated = self.fit(workers=2, max_epochs=6, val_check_interval=0.5, late=True)
        self.assertEqual([each["samples"] > 0 for each in report["per_member"]], [True, True])
        self.assertEqual(len({process for *_, process in validated}), 1)
        self.assertEqual(validated[-1][1], 300)

    def test_a_compiled_model_trains_with_the_options_of_the_callback(self):
        report, found, _ = self.fit(workers=2, max_epochs=6, callback=True)
        self.assertEqual((found["step"], found["epoch"]), (300, 6))
        self.assertAlmostEqual(report["metrics"]["own"], found["loss"], places=4)
        self.assertLess(found["loss"], 0.3)  # of 0.7 by guessing
        trained = [line for file in (self.folder / "trained").iterdir() for line in file.read_text().split()]
        self.assertEqual(sorted(map(int, trained)), sorted(6 * list(range(1000))))


if __name__ == "__main__":
    unittest.main()
