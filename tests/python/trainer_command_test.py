# labels: slow frameworks two_cores
"""Tests `trl sft` with LoRA, whose Trainer runs in a child process, against DistributedDataParallel."""

import json
import os
import pathlib
import random
import subprocess
import sys
import unittest

import tokenizers
import transformers

from runs import GRAPEVINE, RunTest

WORDS = [f"w{number}" for number in range(30)]
SAMPLES = 4800
OPTIONS = """--model_name_or_path model --dataset_name data --use_peft --lora_r 8 --lora_target_modules all-linear
    --use_cpu --bf16 0 --gradient_checkpointing 0 --dtype float32 --report_to none --disable_tqdm 1
    --per_device_train_batch_size 8 --per_device_eval_batch_size 100 --num_train_epochs 1 --learning_rate 5e-3
    --eval_strategy epoch --save_strategy epoch --logging_steps 100""".split()


def make_model(folder):
    vocabulary = {word: number for number, word in enumerate(["<pad>", "<eos>", *WORDS])}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel(vocabulary, "<pad>"))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
    transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizer, pad_token="<pad>",
                                         eos_token="<eos>").save_pretrained(folder)
    transformers.set_seed(1)
    config = transformers.LlamaConfig(vocab_size=len(vocabulary), hidden_size=32, intermediate_size=64,
                                      num_hidden_layers=1, num_attention_heads=2, initializer_range=0.2)
    transformers.LlamaForCausalLM(config).save_pretrained(folder)


def make_data(folder):
    """Each word has three possible successors."""
    chance = random.Random(1)
    successors = {word: chance.sample(WORDS, 3) for word in WORDS}
    folder.mkdir()
    for split, count in (("train", SAMPLES), ("test", 400)):
        with open(folder / f"{split}.jsonl", "w") as file:
            for _ in range(count):
                words = [chance.choice(WORDS)]
                while len(words) < 16:
                    words.append(chance.choice(successors[words[-1]]))
                print(json.dumps({"text": " ".join(words)}), file=file)


class Test(RunTest):
    def train(self, output, *command):
        """Returns the loss on the test set after the last step."""
        environment = {**os.environ, "PATH": f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}",
                       "HF_HOME": str(self.folder / "cache"), "HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_TELEMETRY": "1",
                       "OMP_NUM_THREADS": "1"}
        ended = subprocess.run([*command, *OPTIONS, "--output_dir", output], cwd=self.folder, env=environment,
                               timeout=400, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(ended.returncode, 0, ended.stdout[-8000:])
        self.assertTrue((self.folder / output / "adapter_model.safetensors").exists())
        (state,) = (self.folder / output).glob("checkpoint-*/trainer_state.json")
        (loss,) = [each["eval_loss"] for each in json.loads(state.read_text())["log_history"] if "eval_loss" in each]
        return loss

    def test_two_workers_reach_the_loss_of_two_processes_of_ddp(self):
        make_model(self.folder / "model")
        make_data(self.folder / "data")
        ddp = self.train("ddp", "torchrun", "--standalone", "--nproc-per-node", "2", "-m", "trl.scripts.sft")
        gossip = self.train("gossip", GRAPEVINE, "run", "--workers", "2", "--set", "workers.minReplicas=2", "--report",
                            "report.json", "--", "python", "-m", "grapevine", "trl", "sft")
        report = json.loads((self.folder / "report.json").read_text())
        shares = [member["samples"] for member in report["per_member"]]
        print(f"loss: {ddp:.4f} with DDP, {gossip:.4f} with workers that trained on {shares} samples")
        self.assertEqual(report["samples"], SAMPLES)
        self.assertEqual([share > SAMPLES / 5 for share in shares], [True, True])
        self.assertLess(ddp, 2)  # guessing gives 3.5
        self.assertLess(gossip, 1.02 * ddp)
        self.assertEqual(self.processes(), [])


if __name__ == "__main__":
    unittest.main()
