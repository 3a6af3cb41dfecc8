# labels: slow frameworks two_cores
"""Tests examples/pytorch/finetune.py as it is, with a pretrained model, under `python -m grapevine`."""

import json
import pathlib
import unittest

import peft
import transformers
from huggingface_hub import snapshot_download

from runs import RunTest

ROOT = pathlib.Path(__file__).parents[2]
MODEL = "distilbert/distilgpt2"


def setUpModule():
    try:
        snapshot_download(MODEL, allow_patterns=["*.json", "*.txt", "model.safetensors"])
    except OSError as error:
        raise unittest.SkipTest(f"no {MODEL}: {error}") from error


class Test(RunTest):
    def test_a_pretrained_model_is_finetuned(self):
        report = self.run_script(ROOT / "examples/pytorch/finetune.py", "--workers", "3", "--events", "40%:kill=1",
                                 through=["-m", "grapevine"], compiler=True, arguments=[
            "--model", MODEL, "--text", ROOT / "LICENSE", "--block", "32", "--per_device_train_batch_size", "4",
            "--max_steps", "60", "--eval_steps", "20", "--save_steps", "20", "--use_cpu", "--disable_tqdm", "1"])
        out = self.folder / "out"
        saved = {folder.parent.name for folder in out.glob("checkpoint-*/trainer_state.json")}
        self.assertEqual(saved, {folder.name for folder in out.glob("checkpoint-*")})
        self.assertEqual(saved, {"checkpoint-20", "checkpoint-40", "checkpoint-60"})
        history = json.loads((out / "checkpoint-60/trainer_state.json").read_text())["log_history"]
        losses = {entry["step"]: entry["eval_loss"] for entry in history if "eval_loss" in entry}
        self.assertEqual(list(losses), [20, 40, 60])
        self.assertLess(losses[60], losses[20])
        self.assertAlmostEqual(report["loss"], losses[60], places=4)
        model = peft.AutoPeftModelForCausalLM.from_pretrained(out)
        text = transformers.AutoTokenizer.from_pretrained(out)("Licensor", return_tensors="pt")
        self.assertTrue(model(**text).logits.isfinite().all())


if __name__ == "__main__":
    unittest.main()
