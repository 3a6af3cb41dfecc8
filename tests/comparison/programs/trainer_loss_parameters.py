"""The loss has parameters of its own, which the Trainer's optimiser updates with those of the model."""

import torch
import transformers


class Encoder(torch.nn.Linear):
    def forward(self, x, labels):
        return {"loss": torch.nn.functional.cross_entropy(head(super().forward(x)), labels)}


torch.manual_seed(0)
model, head, inputs = Encoder(4, 4), torch.nn.Linear(4, 2), torch.randn(800, 4)
data = [{"x": x, "labels": int(x[0] > 0)} for x in inputs]
optimizer = torch.optim.AdamW([*model.parameters(), *head.parameters()], 0.02)
arguments = transformers.TrainingArguments("out", save_strategy="no", use_cpu=True, report_to=[], disable_tqdm=True)
transformers.Trainer(model, arguments, train_dataset=data, optimizers=(optimizer, None)).train()

with torch.no_grad():
    assert model(inputs, (inputs[:, 0] > 0).long())["loss"] < 0.1
