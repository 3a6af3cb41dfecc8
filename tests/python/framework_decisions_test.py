# labels: slow each_change frameworks also_earlier also_oldest
"""Tests that what a framework's hooks change in the chief reaches another worker, against a fake sidecar."""

import importlib
import json
import unittest
from unittest import mock

import lightning
import torch
import transformers
from lightning_utilities.core.rank_zero import rank_zero_only

import grapevine.lightning
import grapevine.transformers
from fake_sidecar import SidecarTest, batches, end

STEPS = 12  # in 3 epochs


def settings(optimizer):
    return tuple(round(optimizer.param_groups[0][name], 6) for name in ("lr", "weight_decay"))


def halve(optimizer):
    optimizer.param_groups[0]["lr"] /= 2


def set_decay(optimizer):
    optimizer.param_groups[0]["weight_decay"] += 0.25


class Model(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(1))

    def forward(self, labels):
        return {"loss": 1 + 0 * self.weight.sum()}


class Cases:
    def assert_follows(self, last, **options):
        """Another worker gets each publication with its next batch. `last`: the settings of the last step."""
        heard = []
        with self.job(batches(*range(STEPS)), end(STEPS)) as chief:
            chief.on_wait = lambda: heard.append(chief.published[-1] if chief.published else None)
            self.assertEqual(self.train(**options)[-1], last)
        told = [batches(step, chief=False, state=heard[step]) for step in range(STEPS)]
        with self.job(*told, end(STEPS), member=2):
            self.assertEqual(self.train(**options)[-1], last)

    def assert_waits(self, expected, **options):
        """The chief's validations after each fourth step end only when the other worker waits, or a step later."""
        def sleep(_):
            sidecar._job.update(chief_evaluates=False, chief_state=json.dumps(heard[sidecar._job["done"] + 1]))

        heard = []
        with self.job(batches(*range(STEPS)), end(STEPS)) as chief:
            chief.on_wait = lambda: heard.append(chief.published[-1] if chief.published else None)
            self.train(**options)
        told = [{**batches(step, chief=False, state=heard[step])[0], "chief_evaluates": step in (4, 8)}
                for step in range(STEPS)]
        with self.job(told, end(STEPS), member=2) as sidecar, mock.patch("grapevine._data.batches.time") as clock:
            clock.sleep.side_effect, sidecar.starts_on_request = sleep, True
            self.assertEqual([rate for rate, _ in self.train(**options)], expected)


class TrainerTest(Cases, SidecarTest):
    def train(self, hooks, schedule=False, **options):
        seen, callback, model = [], transformers.TrainerCallback(), Model()
        optimizer = torch.optim.SGD(model.parameters(), 1.0)
        scheduler = (torch.optim.lr_scheduler.LambdaLR(optimizer, lambda _: 1) if schedule
                     else torch.optim.lr_scheduler.StepLR(optimizer, 1000))
        callback.on_pre_optimizer_step = lambda *_, **__: seen.append(settings(optimizer))
        for name, hook in hooks.items():
            setattr(callback, name, lambda *_, hook=hook, **__: hook(scheduler if schedule else optimizer))
        arguments = transformers.TrainingArguments("out", **{
            "num_train_epochs": 3, "per_device_train_batch_size": 1, "use_cpu": True, "report_to": [],
            "disable_tqdm": True, "eval_strategy": "epoch", "save_strategy": "no", **options})
        samples, own = [{"labels": 0}] * 4, importlib.reload(grapevine.transformers).GossipCallback()
        transformers.Trainer(model, arguments, train_dataset=samples, eval_dataset=samples[:1],
                             optimizers=(optimizer, scheduler), callbacks=[callback, own]).train()
        return seen

    def test_an_evaluation_after_an_epoch_or_a_step(self):
        self.assert_follows((0.25, 0), hooks={"on_evaluate": halve})
        self.assert_follows((1, 0.75), hooks={"on_evaluate": set_decay}, eval_strategy="steps", eval_steps=3)

    def test_a_worker_waits_for_an_evaluation_after_the_first_decision(self):
        self.assert_waits(5 * [1] + 3 * [0.5] + 4 * [0.25], hooks={"on_evaluate": halve}, eval_strategy="steps",
                          eval_steps=4)

    def test_a_save(self):
        self.assert_follows((0.25, 0), hooks={"on_save": halve}, save_strategy="epoch")

    def test_a_change_that_all_workers_make_is_made_once(self):
        for name, rate in ("on_epoch_end", 2**-4), ("on_epoch_begin", 2**-5), ("on_step_end", 2**-13):
            with self.subTest(name):
                self.assert_follows((round(rate, 6), 0), hooks={"on_evaluate": halve, name: halve})

    def test_the_state_of_a_scheduler(self):
        def halve_base(scheduler):
            scheduler.base_lrs = [scheduler.base_lrs[0] / 2]

        self.assert_follows((0.25, 0), hooks={"on_evaluate": halve_base}, schedule=True)


class Module(lightning.LightningModule):
    def __init__(self, plateau):
        super().__init__()
        self.weight, self.plateau, self.seen = torch.nn.Parameter(torch.zeros(1)), plateau, []

    def training_step(self, *_):
        self.seen.append(settings(self.trainer.optimizers[0]))
        self.log("train_loss", 1.0)
        return 0 * self.weight.sum()

    def validation_step(self, *_):
        self.log("val_loss", 1.0)

    def configure_optimizers(self):
        optimizer = torch.optim.SGD(self.parameters(), 1.0)
        if not self.plateau:
            return optimizer
        scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, patience=0, factor=0.5)
        return {"optimizer": optimizer, "lr_scheduler": {"scheduler": scheduler, **self.plateau}}


class LightningTest(Cases, SidecarTest):
    def train(self, hooks, plateau=None, **options):
        rank_zero_only.rank = 0  # as in a new process
        callback, module = lightning.Callback(), Module(plateau)
        for name, hook in hooks.items():
            setattr(callback, name, lambda trainer, *_, hook=hook: hook(trainer.optimizers[0]))
        self.trainer = lightning.Trainer(
            max_epochs=3, accelerator="cpu", logger=False, enable_checkpointing=False, enable_progress_bar=False,
            num_sanity_val_steps=0, callbacks=[callback, grapevine.lightning.GossipCallback()], **options)
        self.trainer.fit(module, torch.utils.data.DataLoader(range(4)), torch.utils.data.DataLoader([0]))
        return module.seen

    def test_a_validation_after_an_epoch_or_a_step(self):
        self.assert_follows((0.25, 0), hooks={"on_validation_epoch_end": halve})
        self.assert_follows((1, 0.75), hooks={"on_validation_end": set_decay}, val_check_interval=3,
                            check_val_every_n_epoch=None)

    def test_a_later_hook_that_acts_on_the_validation(self):
        def halve_if_validated(optimizer):
            if validated:
                halve(optimizer)

        for name in "on_train_epoch_end", "on_train_epoch_start":
            with self.subTest(name):
                validated = []
                self.assert_follows((0.25, 0), hooks={"on_validation_end": validated.append, name: halve_if_validated,
                                                      "on_fit_start": lambda _: validated.clear()})  # noqa: B023

    def test_a_change_that_all_workers_make_is_made_once(self):
        for name, times in ("on_train_epoch_end", 4), ("on_train_epoch_start", 5), ("on_train_batch_end", 13):
            with self.subTest(name):
                self.assert_follows((round(2**-times, 6), 0), hooks={"on_validation_end": halve, name: halve})

    def test_a_worker_waits_for_the_validation_of_a_plateau(self):
        self.assert_waits(8 * [1] + 4 * [0.5], hooks={}, plateau={"monitor": "val_loss"})

    def test_a_plateau_by_epochs_or_by_steps(self):
        self.assert_follows((0.5, 0), hooks={}, plateau={"monitor": "val_loss"})
        self.assert_follows((1 / 16, 0), hooks={},
                            plateau={"monitor": "train_loss", "interval": "step", "frequency": 2})


if __name__ == "__main__":
    unittest.main()
