"""The Trainer accumulates gradients over a shuffled stream whose shards have one class each."""

import datasets
import torch
import transformers


class Model(torch.nn.Linear):
    def forward(self, x, labels):
        return {"loss": torch.nn.functional.cross_entropy(super().forward(x), labels)}


torch.manual_seed(0)
labels = torch.arange(2400) // 600
inputs = 3 * torch.eye(4)[labels] + torch.randn(2400, 4)
stream = datasets.Dataset.from_dict({"x": inputs.tolist(), "labels": labels.tolist()}).to_iterable_dataset(num_shards=4)
model = Model(4, 4)
arguments = transformers.TrainingArguments("out", learning_rate=0.1, max_steps=150, gradient_accumulation_steps=2,
                                           save_strategy="no", use_cpu=True, report_to=[], disable_tqdm=True)
transformers.Trainer(model, arguments, train_dataset=stream.shuffle(seed=1)).train()

assert ((inputs @ model.weight.T + model.bias).argmax(1) == labels).float().mean() > 0.93
