"""After each epoch a callback merges a low-rank adapter into the frozen weights, as ReLoRA does."""
# set: script.exchangeFrozen=true

import torch
import transformers


class Model(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.base = torch.nn.Parameter(torch.zeros(4, 4), requires_grad=False)
        self.down, self.up = torch.nn.Parameter(torch.eye(4)[:, :2].clone()), torch.nn.Parameter(torch.zeros(2, 4))

    def forward(self, x, labels):
        return {"loss": (x @ (self.base + self.down @ self.up) - labels).square().mean()}


class Merge(transformers.TrainerCallback):
    def on_epoch_begin(self, args, state, control, model, optimizer, **_):
        model.base.data += model.down.data @ model.up.data
        model.down.data.copy_(torch.eye(4).roll(round(state.epoch), 1)[:, :2])
        model.up.data.zero_()
        optimizer.state.clear()


torch.manual_seed(0)
model = Model()
data = [{"x": x, "labels": x} for x in torch.randn(480, 4)]
arguments = transformers.TrainingArguments("out", learning_rate=0.05, num_train_epochs=8, lr_scheduler_type="constant",
                                           save_strategy="no", use_cpu=True, report_to=[], disable_tqdm=True)
transformers.Trainer(model, arguments, train_dataset=data, callbacks=[Merge()]).train()

assert (model.base + model.down @ model.up - torch.eye(4)).abs().max() < 0.2, model.base
