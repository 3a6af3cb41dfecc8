"""A user's script with Hugging Face's Trainer on a GPU."""

import os

import cuda_task
import transformers

import grapevine.transformers

model = cuda_task.Network()
options = transformers.TrainingArguments(
    os.environ["TRAINED"], num_train_epochs=cuda_task.EPOCHS, per_device_train_batch_size=cuda_task.BATCH,
    learning_rate=cuda_task.RATE, report_to=[], save_strategy="no", disable_tqdm=True)
trainer = transformers.Trainer(model, options, train_dataset=cuda_task.SAMPLES,
                               callbacks=[grapevine.transformers.GossipCallback(model.accuracy)])
cuda_task.wait_for_the_other_worker()
trainer.train()
