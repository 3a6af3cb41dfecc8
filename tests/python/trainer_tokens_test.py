# labels: slow each_change frameworks also_earlier also_oldest
"""Tests the number of tokens by which Hugging Face's Trainer divides its loss, against a fake sidecar."""

import importlib
import unittest

import torch
import transformers

import grapevine.transformers
from fake_sidecar import SidecarTest, end, even


class Model(torch.nn.Module):
    """Notes the tokens of each batch, and the number that it is told to divide by."""

    def __init__(self):
        super().__init__()
        self.weight, self.seen = torch.nn.Parameter(torch.zeros(1)), []

    def forward(self, labels, num_items_in_batch=None, **_):
        self.seen.append((labels.numel(), num_items_in_batch))
        return {"loss": self.weight.sum()}


class Generating(transformers.Trainer):
    """Counts its tokens as TRL's GRPO does."""

    def _generate_and_score_completions(self, inputs):
        return {**inputs, "num_items_in_batch": torch.tensor(inputs["labels"].numel())}

    def compute_loss(self, model, inputs, **_):
        return model(**self._generate_and_score_completions(inputs))["loss"]


class Test(SidecarTest):
    def train(self, world, kind=transformers.Trainer, **options):
        """Each worker has 5 batches."""
        with self.job(even(5, world), end(5 * world), world=world):
            own = importlib.reload(grapevine.transformers).GossipCallback()
            arguments = transformers.TrainingArguments(
                "out", num_train_epochs=1, per_device_train_batch_size=1, use_cpu=True, report_to=[], disable_tqdm=True,
                save_strategy="no", **options)
            samples = [{"labels": [0] * (1 + number * number)} for number in range(5 * world)]
            kind(model := Model(), arguments, train_dataset=samples, callbacks=[own]).train()
        return [count for count, _ in model.seen], [float(divisor) for _, divisor in model.seen]

    def test_the_last_steps_stand_for_the_other_processes(self):
        for kind in transformers.Trainer, Generating:
            own, divisors = self.train(3, kind)
            expected = [sum(last := own[max(step - 2, 0):step + 1]) / len(last) for step in range(5)]
            torch.testing.assert_close(divisors, expected, rtol=1e-6, atol=0)

    def test_the_short_last_step_of_an_epoch_counts_by_its_batches(self):
        own, divisors = self.train(2, gradient_accumulation_steps=2)
        expected = 2 * [sum(own[:2])] + 2 * [sum(own[:4]) / 2] + [(sum(own[2:4]) / 2 + own[4]) / 2]
        torch.testing.assert_close(divisors, [float(each) for each in expected], rtol=1e-6, atol=0)

    def test_one_worker_and_a_mean_for_each_device_keep_their_own_count(self):
        for own, divisors in self.train(1), self.train(3, average_tokens_across_devices=False):
            self.assertEqual(divisors, own)


if __name__ == "__main__":
    unittest.main()
