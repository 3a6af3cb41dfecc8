"""The Trainer keeps its best checkpoint, and its metrics include a list, a text and None."""

import torch
import transformers


class Model(torch.nn.Linear):
    def forward(self, x, labels):
        logits = super().forward(x)
        return {"loss": torch.nn.functional.cross_entropy(logits, labels), "logits": logits}


def metrics(found):
    right = found.predictions.argmax(1) == found.label_ids
    print("the accuracy is", right.mean())
    return {"accuracy": right.mean(), "recall": [float(right[found.label_ids == each].mean()) for each in range(3)],
            "split": "validation", "perplexity": None}


torch.manual_seed(0)
data = [{"x": x, "labels": int(x[:3].argmax())} for x in torch.randn(800, 8)]
arguments = transformers.TrainingArguments(
    "out", learning_rate=0.1, eval_strategy="epoch", save_strategy="epoch", load_best_model_at_end=True,
    metric_for_best_model="accuracy", per_device_eval_batch_size=400, use_cpu=True, report_to=[], disable_tqdm=True)
trainer = transformers.Trainer(Model(8, 3), arguments, train_dataset=data, eval_dataset=data, compute_metrics=metrics)
trainer.train()

assert trainer.evaluate()["eval_accuracy"] == trainer.state.best_metric > 0.95, trainer.state.best_metric
