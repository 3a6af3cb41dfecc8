"""Callbacks of the Trainer: one acts at multiples of 32 steps, one applies a mask, one uses up what it stored."""

import torch
import transformers


class Model(torch.nn.Linear):
    def forward(self, x, labels):
        return {"loss": (super().forward(x) - labels).square().mean()}


class Periodic(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, **_):
        if state.global_step % 32 == 0:
            print("a multiple:", state.global_step)

    def on_optimizer_step(self, args, state, control, **_):
        if state.global_step % 32 == 1:
            print("after a multiple:", state.global_step)


class Mask(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, model, **_):
        model.weight.data.triu_()


class GradientNorm(transformers.TrainerCallback):
    def on_pre_optimizer_step(self, args, state, control, model, **_):
        self.norm = model.weight.grad.norm()

    def on_step_end(self, args, state, control, **_):
        norms.append(self.norm)
        del self.norm


norms = []
torch.manual_seed(0)
model = Model(4, 4)
data = [{"x": x, "labels": x} for x in torch.randn(800, 4)]
arguments = transformers.TrainingArguments("out", learning_rate=0.05, save_strategy="no", use_cpu=True, report_to=[],
                                           disable_tqdm=True)
transformers.Trainer(model, arguments, train_dataset=data, callbacks=[GradientNorm(), Periodic(), Mask()]).train()

assert not model.weight.tril(-1).any() and (model.weight - torch.eye(4)).abs().max() < 0.05, model.weight
