# labels: two_cores
"""Tests the scripts of examples/pytorch as they are."""

import pathlib
import re
import unittest

import torch
from safetensors.torch import load_file

from runs import RunTest

ROOT = pathlib.Path(__file__).parents[2]
EXAMPLES = ROOT / "examples/pytorch"


class Test(RunTest):
    def load_final_model(self, report, file):
        """What the script has saved, which must be the job's final checkpoint."""
        self.assertEqual((report["unhealthy_workers"], report["diverged"]), ([], ""))
        saved, checkpoint = torch.load(self.folder / file), load_file(self.folder / report["final_checkpoint"])
        saved = saved.get("model", saved)
        self.assertEqual([name for name, tensor in saved.items() if not tensor.equal(checkpoint[name])], [])
        return saved

    def test_the_image_classifier(self):
        """On a few images, and on the unchanged PyTorch: see quick/sitecustomize.py."""
        report = self.run_script("example.py", "--workers", "2", arguments=[EXAMPLES / "cifar10.py"], compiler=True)
        self.assertEqual((report["state"], report["data_epochs"], report["samples"]), ("Succeeded", 30, 360))
        self.assertEqual(report["accuracy"], 1)  # of 0.1 by guessing
        saved = self.load_final_model(report, "resnet18.pt")
        self.assertTrue(saved["bn1.running_mean"].any())

    def test_the_transformer(self):
        text = self.folder / "text"
        text.write_text(120 * "gossip ")
        report = self.run_script(EXAMPLES / "characters.py", "--workers", "2", arguments=[text, "100"])
        self.assertLess(report["loss"], 1.5)  # of 1.9 by guessing
        self.assertIn("perplexity", report["metrics"])
        self.load_final_model(report, "characters.pt")
        self.assertEqual((report["samples"], torch.load(self.folder / "characters.pt")["step"]), (200, 100))

    def test_the_script_that_was_written_for_ddp(self):
        report = self.run_sizes(["ddp:2:32"], script=EXAMPLES / "ddp.py", arguments=["4"])
        self.assertGreater(report["accuracy"], 0.9)  # of 0.5 by guessing
        self.load_final_model(report, "last.pt")
        last, best = (torch.load(self.folder / name) for name in ("last.pt", "best.pt"))
        self.assertEqual((last["epoch"], last["scheduler"]["last_epoch"], last["best"]), (3, 4, best["best"]))

    def test_the_diff_in_the_docs_makes_the_example(self):
        page = (ROOT / "docs/guides/own-loop.md").read_text()
        diff = re.search(r"```diff\n(.*?)```", page, re.DOTALL)[1]
        added = [line[1:] for line in diff.splitlines() if line.startswith("+")]
        self.assertEqual(len(added), 5)
        example = (EXAMPLES / "cifar10.py").read_text().replace("EPOCHS", "30").splitlines()
        self.assertEqual([line for line in added if line not in example], [])


if __name__ == "__main__":
    unittest.main()
