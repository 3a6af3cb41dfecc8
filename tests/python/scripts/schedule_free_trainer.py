"""A user's script that trains a tiny GPT-2 with schedule-free AdamW, on text from a Markov chain."""

import os

import others
import torch
import transformers

from grapevine._compat.torch import wait_for_gloo

torch.manual_seed(1)
following = (2 * torch.randn(32, 32)).softmax(1)
tokens = [torch.randint(32, (5000, 1))]
for _ in range(7):
    tokens.append(torch.multinomial(following[tokens[-1][:, 0]], 1))
samples = [{"input_ids": each, "labels": each} for each in torch.cat(tokens, 1)]
model = transformers.GPT2LMHeadModel(transformers.GPT2Config(
    vocab_size=32, n_positions=8, n_embd=32, n_layer=1, n_head=2, bos_token_id=0, eos_token_id=0))
model.register_forward_pre_hook(lambda *_: others.wait_for(int(os.environ.get("MEMBERS", "1"))))
options = transformers.TrainingArguments(
    "out", use_cpu=True, report_to="none", disable_tqdm=True, save_strategy="no", eval_strategy="epoch",
    num_train_epochs=2, per_device_train_batch_size=8, per_device_eval_batch_size=250, optim="schedule_free_adamw",
    learning_rate=0.007, lr_scheduler_type="constant", warmup_steps=20)
trainer = transformers.Trainer(model, options, train_dataset=samples[:4000], eval_dataset=samples[4000:])
trainer.train()
loss = trainer.evaluate()["eval_loss"]
with open(os.environ["SAVED"] if trainer.is_world_process_zero() else os.devnull, "a") as saved:
    print(loss, file=saved)
wait_for_gloo()  # as a worker does at its exit
