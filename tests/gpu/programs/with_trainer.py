"""An unchanged script of Hugging Face's Trainer."""

import setting
import transformers
from gpt_task import DEVICE, HEAD_WIDTH

task = setting.load_task()
size = task.size
transformers.set_seed(1)
model = transformers.GPT2LMHeadModel(transformers.GPT2Config(
    vocab_size=size.vocabulary, n_positions=size.length + 1, n_embd=size.width, n_layer=size.layers,
    n_head=size.width // HEAD_WIDTH, bos_token_id=0, eos_token_id=0))
samples = [{"input_ids": row, "labels": row} for row in task.samples(2 * size.steps * size.rows)]
options = transformers.TrainingArguments(
    "out", max_steps=size.steps, per_device_train_batch_size=size.rows, learning_rate=size.rate,
    warmup_steps=size.steps // 10, bf16=DEVICE == "cuda", save_steps=size.steps // 2, logging_steps=size.steps // 4,
    report_to=[], disable_tqdm=True)
trainer = transformers.Trainer(model, options, train_dataset=samples)
setting.wait_for_the_others()
trainer.train()
model.eval()
setting.write_loss(task.held_out_loss(lambda rows: model(rows, labels=rows).loss))
