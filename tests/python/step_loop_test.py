# labels: slow two_cores
"""Tests whole jobs of hand-written loops. steps_test.py and epochs_test.py have the exact steps of all other cases."""

import difflib
import json
import os
import subprocess
import sys
import tempfile
import unittest

import torch
from safetensors.torch import load_file

from runs import QUICK, SCRIPTS, RunTest

BOTH = {"import torch\n": "import torch\nimport grapevine\n",
        "print(evaluate(), model.weight)": "grapevine.finish(evaluate)"}
BY_STEPS = {"for step in range(first_step, STEPS):":
            "grapevine.join(model, optimizer, saver)\nfor step in grapevine.steps(STEPS, start=first_step):",
            "if step % EVERY == 0:": "if grapevine.due(EVERY):"}
BY_EPOCHS = {"torch.utils.data.DataLoader(": "grapevine.loader(",
             "for epoch in range(first_epoch, EPOCHS):":
             "grapevine.join(model, optimizer, saver)\nfor epoch in grapevine.epochs(EPOCHS, start=first_epoch):",
             "if SAVES:": "if grapevine.turn():"}


def rows(file):
    return [json.loads(line) for line in file.read_text().splitlines()] if file.exists() else []


class Test(RunTest):
    def convert(self, script, changes):
        """Writes train.py, which differs from the plain script in at most 6 lines."""
        self.plain = SCRIPTS / script
        text = plain = self.plain.read_text()
        for old, new in {**BOTH, **changes}.items():
            self.assertEqual(text.count(old), 1, old)
            text = text.replace(old, new)
        edits = difflib.SequenceMatcher(None, plain.splitlines(), text.splitlines()).get_opcodes()
        self.assertLessEqual(sum(max(b - a, d - c) for kind, a, b, c, d in edits if kind != "equal"), 6)
        (self.folder / "train.py").write_text(text)
        self.packages = f"{QUICK}:{SCRIPTS}:{os.environ['PYTHONPATH']}"

    def alone(self, length, file):
        """The rates that the plain script writes to this file, by step or epoch."""
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run([sys.executable, self.plain], cwd=folder, check=True, stdout=subprocess.DEVNULL, env={
                **os.environ, "PYTHONPATH": self.packages, "LENGTH": str(length), "MEMBERS": "1", "TRAINED": folder})
            return dict(rows(self.folder / folder / file))

    def train(self, length, workers, **environment):
        """Returns the report, and the steps or epochs at which the script has saved."""
        for file in (*(self.folder / name for name in ("saved", "steps", "killed")), *self.folder.glob("trained/*")):
            file.unlink(missing_ok=True)
        report = self.run_script(self.folder / "train.py", "--workers", str(workers), LENGTH=str(length),
                                 MEMBERS=str(workers), PYTHONPATH=self.packages, **environment)
        last, final = torch.load(self.folder / "last.pt")["model"], load_file(self.folder / report["final_checkpoint"])
        self.assertEqual([name for name, tensor in last.items() if not tensor.equal(final[name])], [])
        torch.testing.assert_close(last["weight"], torch.ones(1, 4), atol=0.01, rtol=0)
        return report, [at for at, _ in rows(self.folder / "saved")]

    def made(self):
        return [step for step, _ in rows(self.folder / "steps")]

    def best(self):
        return torch.load(self.folder / "best.pt")["at"]

    def test_a_loop_by_steps_saves_one_series_although_the_chief_is_killed_and_the_script_resumes(self):
        self.convert("by_steps.py", BY_STEPS)
        report, saved = self.train(400, 3, KILL_AT="200")
        made = self.made()
        self.assertEqual((report["samples"], report["members"]["lost"]), (3 * 400, 1))
        self.assertEqual((saved, self.best()), (list(range(0, 401, 50)), 100))
        self.assertEqual((min(made), max(made)), (0, 399))
        self.assertIn(made.count(399), range(3, 6))  # more than 3 only if the even shares end within that step
        self.assertLess(report["loss"], 1e-4)

        _, saved = self.train(600, 3)
        self.assertNotIn("from the beginning", (self.folder / "output").read_text())
        made = self.made()
        self.assertEqual((saved, len(made), min(made), max(made)), (list(range(400, 601, 50)), 3 * 200, 400, 599))
        self.assertEqual((dict(rows(self.folder / "steps"))[599], self.best()), (self.alone(600, "steps")[599], 100))

        _, saved = self.train(600, 1)  # nothing is left to do
        self.assertEqual((saved, self.made()), ([600], []))

    def test_a_loop_by_epochs_saves_one_series_although_workers_are_killed_and_the_script_resumes(self):
        self.convert("by_epochs.py", BY_EPOCHS)
        report, saved = self.train(8, 3, KILL_AT="3")
        self.assertEqual((report["samples"], report["members"]["lost"]), (8 * 720, 1))
        self.assertEqual((saved, self.best()), (list(range(8)), 1))

        report, saved = self.train(14, 3, KILL_OTHER="10")
        self.assertEqual((report["members"]["lost"], self.best()), (1, 1))
        self.assertEqual(rows(self.folder / "saved"), [list(row) for row in self.alone(14, "saved").items()][8:])


if __name__ == "__main__":
    unittest.main()
