"""Trains all weights of a language model with Hugging Face's Trainer, which saves a checkpoint halfway and at the end.

usage: memory_workload.py MODEL STEPS    under torchrun, or with `python -m grapevine`

Each step touches the file `stepped`.
"""

import pathlib
import sys

import torch
import transformers
from torch.optim.optimizer import register_optimizer_step_post_hook

from finetune_task import BATCH, BLOCK

if __name__ == "__main__":
    name, steps = sys.argv[1], int(sys.argv[2])
    training = transformers.TrainingArguments("out", per_device_train_batch_size=BATCH, max_steps=steps, use_cpu=True,
                                              save_steps=steps // 2, report_to="none", disable_tqdm=True)
    transformers.set_seed(1)
    model = transformers.AutoModelForCausalLM.from_pretrained(name)
    blocks = torch.randint(model.config.vocab_size, (2 * steps * BATCH, BLOCK))
    samples = [{"input_ids": each, "labels": each} for each in blocks]
    register_optimizer_step_post_hook(lambda *_: pathlib.Path("stepped").touch())
    transformers.Trainer(model, training, train_dataset=samples).train()
