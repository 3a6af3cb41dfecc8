# labels: slow each_change frameworks also_earlier also_oldest
"""Tests the steps, validations and checkpoints of Lightning's Trainer exactly, against a fake sidecar."""

import contextlib
import csv
import inspect
import io
import itertools
import logging
import pathlib
import re
import signal
import unittest
import warnings
from unittest import mock

import lightning
import torch
from lightning.pytorch import callbacks, loggers
from lightning.pytorch.utilities import CombinedLoader
from lightning.pytorch.utilities.types import LRSchedulerConfig
from lightning_utilities.core.rank_zero import rank_zero_only

import grapevine.lightning
from fake_sidecar import SidecarTest, batches, donate, end, even
from grapevine._compat import lightning as compat

logging.getLogger("lightning.pytorch").setLevel(logging.ERROR)


class Module(lightning.LightningModule):
    def __init__(self, schedule=None, losses=(), lost=None):
        """`losses`: of this worker's validations. `lost`: the step whose validation ends the worker."""
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(1))
        self.schedule, self.losses, self.lost = schedule, iter(losses), lost
        self.trained, self.validated, self.rates = [], [], {}

    def training_step(self, batch, _):
        self.trained.append(self.current_epoch)
        self.rates[self.current_epoch] = round(self.trainer.optimizers[0].param_groups[0]["lr"], 6)
        self.log("train_loss", 1.0)
        return self.weight.sum()

    def validation_step(self, batch, _):
        if self.global_step == self.lost:
            raise InterruptedError
        self.validated.append((self.current_epoch, self.global_step))
        self.log_dict({"val_loss": float(next(self.losses, 9)), "val_acc": 0.5})

    def configure_optimizers(self):
        optimizer = torch.optim.SGD(self.parameters(), lr=1)
        if self.schedule == "plateau":
            scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, patience=0, factor=0.5)
            return {"optimizer": optimizer, "lr_scheduler": {"scheduler": scheduler, "monitor": "val_loss"}}
        scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1000)
        return {"optimizer": optimizer, "lr_scheduler": {"scheduler": scheduler, "interval": self.schedule or "step"}}


class Normalising(Module):
    """Its loss leaves the weight alone, and it lowers its rate in each epoch."""

    def __init__(self):
        super().__init__()
        self.norm = torch.nn.BatchNorm1d(1)

    def training_step(self, batch, _):
        self.norm(batch.float().expand(2, 1) + self.weight.detach())
        return 0 * super().training_step(batch, _)

    def on_train_epoch_start(self):
        if self.current_epoch < 6:
            self.weight.data.fill_(self.current_epoch)

    def configure_optimizers(self):
        optimizer = torch.optim.SGD(self.parameters(), lr=1)
        return [optimizer], [torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.9)]


class Donor(lightning.Callback):
    """Keeps the worker's state at its first batch in this epoch."""

    def __init__(self, epoch):
        self.epoch, self.state = epoch, None

    def on_train_batch_start(self, trainer, *_):
        if trainer.current_epoch == self.epoch and self.state is None:
            self.state = donate()


class Halving(lightning.Callback):
    """From epoch 1 on, the rate is halved every 10 steps."""

    def __init__(self, how):
        self.how, self.done = how, False

    def on_train_epoch_start(self, trainer, _):
        if trainer.current_epoch >= 1 and not self.done:
            self.done, configs = True, trainer.lr_scheduler_configs
            scheduler = torch.optim.lr_scheduler.LambdaLR(trainer.optimizers[0], lambda step: 0.5**step)
            config = LRSchedulerConfig(scheduler, interval="step", frequency=10)
            if self.how == "in place":
                configs[0].scheduler, configs[0].frequency = scheduler, 10
            else:
                configs[:] = [config] if self.how == "replace" else [*configs, config]


def swa(**options):
    """From the epoch with the index 2 on."""
    return callbacks.StochasticWeightAveraging(0.1, **{"swa_epoch_start": 3, "annealing_epochs": 3, **options})


def kept():
    """The epochs and steps of the checkpoints."""
    return sorted(tuple(map(int, re.findall(r"\d+", path.name))) for path in pathlib.Path("kept").glob("*"))


def logged(name):
    with open("lightning_logs/version_0/metrics.csv") as file:
        return [int(row["step"]) + 1 for row in csv.DictReader(file) if row[name]]


class Test(SidecarTest):
    def fit(self, module=None, others=(), every=None, resume=None, data=range(20), **options):
        """By default 2 epochs of 20 steps. `every`: steps between checkpoints; by default each validation has one."""
        rank_zero_only.rank = 0  # as in a new process
        self.module = module or Module()
        self.kept = callbacks.ModelCheckpoint("kept", "{epoch}-{step}", monitor=None if every else "val_loss",
                                              save_top_k=-1, every_n_train_steps=every)
        with contextlib.redirect_stdout(io.StringIO()), warnings.catch_warnings(record=True) as self.warned:
            warnings.simplefilter("always")
            self.trainer = lightning.Trainer(**{
                "max_epochs": 2, "accelerator": "cpu", "logger": loggers.CSVLogger("."), "num_sanity_val_steps": 0,
                "enable_model_summary": False, "callbacks": [self.kept, *others, grapevine.lightning.GossipCallback()],
                **options})
            loader = None if data is None else torch.utils.data.DataLoader(data)
            self.trainer.fit(self.module, loader, torch.utils.data.DataLoader([0]), ckpt_path=resume)
        return self.module

    def scheduled(self):
        return self.trainer.lr_scheduler_configs[0].scheduler.last_epoch

    def test_the_chief_validates_saves_and_logs_at_each_multiple(self):
        with self.job(batches(0, 4, 7, 12, 17, 23, 26, 31, 36), end(40)) as sidecar:
            module = self.fit(val_check_interval=5, log_every_n_steps=10)
        steps = [5, 10, 15, 20, 25, 30, 35, 40]
        self.assertEqual((module.validated, kept()), 2 * ([((step - 1) // 20, step) for step in steps],))
        self.assertEqual((logged("val_loss"), logged("train_loss")), (steps, [10, 20, 30, 40]))
        self.assertEqual((self.trainer.global_step, self.trainer.current_epoch, self.scheduled()), (40, 2, 40))
        self.assertEqual(sidecar.result, {"loss": 9, "accuracy": 0.5, "metrics": {"train_loss": 1}})

    def test_a_resumed_job_keeps_its_best_result_and_the_folders_of_its_logs_and_checkpoints(self):
        def fit(module, *others):
            best = callbacks.ModelCheckpoint(monitor="val_loss", save_last=True)
            self.fit(module, callbacks=[best, *others, grapevine.lightning.GossipCallback()], max_epochs=3)
            return best

        with self.job(batches(0, 19, 20, 39, 40), end(60)[:2]), self.assertRaises(InterruptedError):
            fit(Module(losses=[1, 2], lost=60), donor := Donor(2))
        with self.job(batches(41), end(60)) as sidecar:
            sidecar.checkpoint = donor.state
            best = fit(Module())
        folder = pathlib.Path("lightning_logs/version_0/checkpoints")
        self.assertEqual((best.best_model_score, sorted(each.name for each in folder.iterdir())),
                         (1, ["epoch=0-step=20.ckpt", "last.ckpt"]))
        self.assertEqual(logged("val_loss"), [20, 40, 60])

    def test_the_large_staging_buffer_is_freed_for_each_validation(self):
        seen = []
        watches = callbacks.LambdaCallback(on_after_backward=lambda *_: shrink.reset_mock(),
                                           on_validation_batch_start=lambda *_: seen.append(shrink.called))
        with self.job(batches(0, 23), end(40)), mock.patch("grapevine._weights.buffer.SharedBuffer.shrink") as shrink:
            self.fit(others=[watches])
        self.assertEqual(seen, [True, True])

    def test_a_callback_logs_before_each_multiple_and_makes_up_for_one_of_another_worker(self):
        with self.job(batches(0, 4, 12, 17, *range(20, 40)), end(40)):
            self.fit(others=[callbacks.LearningRateMonitor("step")], log_every_n_steps=10)
        self.assertEqual(logged("lr-SGD"), [10, 20, 30, 40])

    def test_a_stream_that_ends_inside_the_jobs_epoch_causes_a_warning(self):
        stream = type("Stream", (torch.utils.data.IterableDataset,), {"__iter__": lambda _: iter(range(4))})()
        for limit, expected in ((None, ["StreamEndsInEpoch"]), (4, [])):
            with self.subTest(limit), self.job(batches(*range(8)), end(8)) as sidecar:
                self.fit(data=stream, max_epochs=None, max_steps=8, limit_train_batches=limit)
            self.assertEqual(sidecar.warnings, expected)

    def test_a_chief_that_loses_its_role_in_a_step_saves_no_more(self):
        stalls = callbacks.LambdaCallback(
            on_after_backward=lambda trainer, _: sidecar.end_term() if trainer.global_step == 5 else None)
        with self.job(batches(0, 4, 7, 12), batches(23, chief=False), end(40, chief=False, finalizes=False)) as sidecar:
            with self.assertRaises(SystemExit):
                self.fit(others=[stalls], val_check_interval=5)
        self.assertEqual((self.module.validated, kept()), ([(0, 5)], [(0, 5)]))

    def test_a_multiple_that_passes_before_the_chief_begins_its_epoch_is_not_skipped(self):
        with self.job(batches(0, 11, 33, 34), end(40)):
            self.assertEqual(self.fit(val_check_interval=0.5).validated, [(0, 10), (0, 20), (1, 30), (1, 40)])

    def test_the_chief_makes_up_for_an_epoch_that_has_passed_without_it(self):
        with self.job(batches(0, 43, 44, 45), end(60)):
            module = self.fit(Module("epoch"), max_epochs=3)
        self.assertEqual((module.validated, kept()), 2 * ([(0, 20), (1, 40), (2, 60)],))
        self.assertEqual((module.trained, self.scheduled()), ([0, 2, 2, 2], 3))

    def test_the_chief_makes_up_for_a_validation_that_is_not_due_in_every_epoch(self):
        with self.job(batches(0, 45, 65), end(80)):
            self.assertEqual(self.fit(max_epochs=4, check_val_every_n_epoch=2).validated, [(1, 40), (3, 80)])

    def test_a_callback_may_read_and_change_the_interval(self):
        halves = callbacks.LambdaCallback(
            on_train_epoch_end=lambda trainer, _: setattr(trainer, "val_check_batch", trainer.val_check_batch // 2))
        with self.job(batches(0, 11, 22, 33, 34), end(40)):
            self.assertEqual(self.fit(others=[halves]).validated, [(0, 20), (1, 30), (1, 40)])

    def test_a_new_chief_validates_if_a_callback_has_switched_that_on(self):
        enables = callbacks.LambdaCallback(on_train_batch_start=lambda trainer, *_: (
            trainer.global_step < 5 and setattr(trainer, "limit_val_batches", 1.0)))
        with self.job(batches(0, 7, 12, chief=False), batches(16, 23), end(40)):
            self.assertEqual(self.fit(others=[enables], limit_val_batches=0).validated, [(0, 20), (1, 40)])

    def test_a_reloaded_loader_of_another_length_causes_a_warning_and_each_epoch_is_still_validated(self):
        class Reloading(Module):
            def train_dataloader(self):
                return torch.utils.data.DataLoader(range(length if self.current_epoch else 20))

        for length in (20, 30, 12):
            with self.job(batches(*range(60)), end(60)) as sidecar:
                module = self.fit(Reloading(), data=None, max_epochs=3, reload_dataloaders_every_n_epochs=1)
            self.assertEqual(module.validated, [(0, 20), (1, 40), (2, 60)], length)
            self.assertEqual(sidecar.warnings, (length != 20) * ["DatasetResized"])

    def test_an_interval_may_run_across_epochs(self):
        with self.job(batches(0, 16, 22, 31), end(40)):
            module = self.fit(val_check_interval=15, check_val_every_n_epoch=None)
        self.assertEqual(module.validated, [(0, 15), (1, 30)])

    def test_validations_and_checkpoints_have_their_own_intervals(self):
        with self.job(batches(0, 13, 14, 22, 25, 31), end(40)):
            module = self.fit(val_check_interval=10, every=12)
        self.assertEqual(module.validated, [(0, 10), (0, 20), (1, 30), (1, 40)])
        self.assertEqual(kept(), [(0, 12), (1, 24), (1, 36)])

    def test_other_workers_write_nothing_and_exit_at_the_end(self):
        with self.job(batches(0, 7, 23, chief=False), end(40, chief=False, finalizes=False), member=2):
            self.assertRaises(SystemExit, self.fit, val_check_interval=5, log_every_n_steps=1)
        self.assertEqual((self.module.validated, list(pathlib.Path().iterdir())), ([], []))

    def test_a_successor_continues_the_logs_and_the_best_model_of_a_lost_chief(self):
        with self.job(batches(0, 6, 11, 16)) as lost:
            self.assertRaises(InterruptedError, self.fit, Module(losses=[3, 1], lost=15), val_check_interval=5)
        self.assertEqual(list(lost.published[-1]), ["epochs", "number", "carry", "large", "after", "position",
                                                    "changes", "versions", "metrics", "keys", "monitors"])
        with self.job(batches(1, 16, chief=False, state=lost.published[-1]), batches(18, 22), end(40), member=2):
            self.fit(val_check_interval=5)
        self.assertEqual((logged("val_loss"), [step for _, step in kept()]), 2 * ([5, 10, 15, 20, 40],))
        self.assertEqual(pathlib.Path(self.kept.best_model_path).name, "epoch=0-step=10.ckpt")

    def test_a_successor_whose_logger_is_open_continues_the_logs_too(self):
        with self.job(batches(0, 6, 11, 16)) as lost:
            self.assertRaises(InterruptedError, self.fit, Module(lost=15), val_check_interval=5, log_every_n_steps=10)
        file = pathlib.Path("lightning_logs/version_0/metrics.csv")
        text = file.read_text()
        chief_writes = callbacks.LambdaCallback(on_fit_start=lambda *_: file.write_text(text))
        for version, at_once in itertools.product((0, 1), (False, True)):
            first = batches(16, chief=at_once, state=lost.published[-1])
            with self.subTest(version=version, at_once=at_once), self.job(first, batches(18, 22), end(40)):
                self.fit(others=[chief_writes], logger=loggers.CSVLogger(".", version=version), val_check_interval=5)
                self.assertEqual((logged("val_loss"), logged("train_loss")), ([5, 10, 15, 20, 40], [10]))

    def test_a_successor_makes_up_for_the_end_of_an_epoch_and_continues_the_plateau(self):
        with self.job(batches(0, 20, 40)) as lost:
            self.assertRaises(InterruptedError, self.fit, Module("plateau", [1], lost=40), max_epochs=3)
        with self.job(batches(21, 43, chief=False, state=lost.published[-1]), batches(45, 47), end(60), member=2):
            module = self.fit(Module("plateau", [2, 3]), max_epochs=3)
        self.assertEqual((module.validated, kept()), ([(1, 40), (2, 60)], [(0, 20), (1, 40), (2, 60)]))
        self.assertEqual((module.trained, self.trainer.optimizers[0].param_groups[0]["lr"]), ([1, 2, 2, 2], 0.25))

    def test_a_job_resumes_from_a_checkpoint_of_the_trainer(self):
        options = {"max_epochs": 4, "accumulate_grad_batches": 2}
        self.fit(Module("epoch"), max_steps=14, every=14, **options)
        with self.job(batches(28, 29, 40, 41, 60, 61), end(80)) as sidecar:
            module = self.fit(Module("epoch"), resume="kept/epoch=1-step=14.ckpt", **options)
        self.assertEqual((sidecar.model["batches_before"], module.trained), (28, [1, 1, 2, 2, 3, 3]))
        self.assertEqual(module.validated, [(1, 20), (2, 30), (3, 40)])
        self.assertEqual((self.trainer.global_step, self.trainer.current_epoch, self.scheduled()), (40, 4, 4))

    def test_what_the_module_logs_are_the_jobs_curves(self):
        for options in {}, {"logger": False}:
            with self.job(batches(*range(40)), end(40)) as sidecar:
                self.fit(Module(losses=[3, 2]), log_every_n_steps=10, **options)
            self.assertEqual(sidecar.numbers["train_loss"], [(10, 1), (20, 1), (30, 1), (40, 1)])
            self.assertEqual(sidecar.numbers["val_loss"], [(20, 3), (40, 2)])
            self.assertEqual([step for step, _ in sidecar.numbers["loss"]], list(range(1, 41)))

    def test_early_stopping_ends_the_job(self):
        with self.job(batches(0, 20, 40, 60), end(100)) as sidecar:
            module = self.fit(Module(losses=[1, 2]), [callbacks.EarlyStopping("val_loss", patience=1)], max_epochs=5)
        self.assertEqual((module.validated, self.trainer.global_step), ([(0, 20), (1, 40)], 40))
        self.assertEqual(sidecar.result["loss"], 2)

    def test_a_job_that_is_stopped_saves_at_the_step_that_it_has_reached_and_raises(self):
        self.addCleanup(signal.signal, signal.SIGINT, signal.getsignal(signal.SIGINT))
        publishes = callbacks.LambdaCallback(on_train_end=lambda *_: self.fail("training has not ended"))
        last = callbacks.ModelCheckpoint("last", every_n_train_steps=100, save_last=True)
        with self.job(batches(0, 3), end(8)) as sidecar, self.assertRaises(KeyboardInterrupt):
            self.fit(others=[publishes, last], log_every_n_steps=4)
        self.assertEqual((self.trainer.global_step, self.scheduled(), logged("train_loss")), (8, 8, [8]))
        self.assertEqual((torch.load("last/last.ckpt")["global_step"], sidecar.result["metrics"]["train_loss"]), (8, 1))

    def test_a_worker_with_more_batches_than_an_epoch_has_makes_all_steps(self):
        class Combined(Module):
            def train_dataloader(self):
                return CombinedLoader([torch.utils.data.DataLoader(range(20)) for _ in range(2)], mode)

        for mode in ("max_size_cycle", "min_size"):
            with self.subTest(mode), self.job(batches(*range(10), *5 * [9], *range(10, 20)), end(20)) as sidecar:
                with mock.patch.object(sidecar, "send", wraps=sidecar.send) as send:
                    module = self.fit(Combined(), data=None, max_epochs=1)
                self.assertEqual([each for each in send.call_args_list if each.args[0].get("skip")], [])
                self.assertEqual((module.validated, len(module.trained)), ([(0, 20)], 25))

    def test_global_step_counts_the_steps_of_all_optimizers_with_manual_optimization(self):
        class Manual(Module):
            automatic_optimization = False

            def training_step(self, batch, _):
                for optimizer in self.optimizers():
                    optimizer.step()

            def configure_optimizers(self):
                return [torch.optim.SGD(self.parameters()) for _ in range(2)]

        with self.job(batches(0, 16, 22, 31), end(40)):
            module = self.fit(Manual(), every=30)
        self.assertEqual((module.validated, kept()), ([(0, 40), (1, 80)], [(0, 30), (1, 60)]))

    def test_a_scheduler_that_is_not_pytorchs_follows_the_job(self):
        class Scheduler:
            def __init__(self, optimizer):
                self.optimizer, self.steps = optimizer, 0

            def state_dict(self):
                return {}

            def load_state_dict(self, state):
                pass

        class Own(Module):
            def configure_optimizers(self):
                optimizer = torch.optim.SGD(self.parameters())
                return [optimizer], [{"scheduler": Scheduler(optimizer), "interval": "step", "frequency": 4}]

            def lr_scheduler_step(self, scheduler, metric):
                scheduler.steps += 1

        with self.job(batches(0, 16), end(40)):
            self.fit(Own())
        self.assertEqual(self.trainer.lr_scheduler_configs[0].scheduler.steps, 10)

    def test_stochastic_weight_averaging_has_the_rates_and_the_final_model_of_a_single_process(self):
        for strategy in ("cos", "linear"):
            alone = self.fit(Normalising(), [swa(annealing_strategy=strategy)], max_epochs=6)
            with self.subTest(strategy), self.job(batches(*range(0, 120, 10)), end(120)) as sidecar:
                module = self.fit(Normalising(), [swa(annealing_strategy=strategy)], max_epochs=6)
                self.assertEqual((module.rates, module.validated[:-1]), (alone.rates, alone.validated[:-1]))
                torch.testing.assert_close(module.state_dict(), alone.state_dict())
                self.assertEqual((sidecar.model["data_epochs"], module.trained.count(6)), (6, 20))
                torch.testing.assert_close([module.weight.item(), module.norm.running_mean.item()], [2.5, 9.5 + 2.5],
                                           rtol=0, atol=1e-5)
                best = torch.load(self.kept.best_k_models.popitem()[0], weights_only=False)
                torch.testing.assert_close(best["state_dict"], alone.state_dict())

    def test_a_worker_that_skips_the_first_epochs_of_stochastic_weight_averaging_gets_its_rates(self):
        alone = self.fit(Normalising(), [swa()], max_epochs=6)
        with self.job(batches(0, 65, 85, chief=False), end(120), member=2):
            module = self.fit(Normalising(), [swa()], max_epochs=6)
        self.assertEqual([module.rates[3], module.rates[4]], [alone.rates[3], alone.rates[4]])

    def test_a_worker_that_has_skipped_all_epochs_of_stochastic_weight_averaging_returns_its_trained_model(self):
        with self.job(batches(0, 1, chief=False), end(120), member=2):
            self.assertEqual(self.fit(Module(), [swa()], max_epochs=6).weight.item(), -2)

    def test_a_new_worker_continues_stochastic_weight_averaging(self):
        with self.job(batches(*range(0, 120, 20)), end(120)):
            first = self.fit(Normalising(), [swa(), donor := Donor(3)], max_epochs=6)
        with self.job(batches(65, 80, 100), end(120), member=2) as sidecar:
            sidecar.donated = donor.state
            module = self.fit(Normalising(), [swa()], max_epochs=6)
        self.assertEqual(module.rates, {epoch: first.rates[epoch] for epoch in (3, 4, 5, 6)})
        self.assertEqual(module.weight.item(), 2.5)

    def test_a_job_resumes_stochastic_weight_averaging_from_a_checkpoint_of_the_trainer(self):
        alone = self.fit(Normalising(), [swa()], max_epochs=6)
        with self.job(batches(80, 100), end(120)), torch.serialization.safe_globals([getattr]):
            module = self.fit(Normalising(), [swa()], resume="kept/epoch=3-step=80.ckpt", max_epochs=6)
        self.assertEqual(module.rates, {epoch: alone.rates[epoch] for epoch in (4, 5, 6)})

    def test_the_chief_does_not_set_the_rate_of_a_plateau_scheduler_that_was_replaced(self):
        with self.job(batches(*range(0, 120, 20)), end(120)) as chief:
            first = self.fit(Module("plateau"), [swa()], max_epochs=6)
        with self.job(batches(0, 20, chief=False), batches(40, chief=False, state=chief.published[2]),
                      batches(60, 80, chief=False), batches(100, 101, chief=False, state=chief.published[-2]),
                      end(120), member=2):
            self.assertEqual(self.fit(Module("plateau"), [swa()], max_epochs=6).rates[5], first.rates[5])

    def test_a_scheduler_that_a_callback_adds_or_replaces_follows_the_job(self):
        for how in ("add", "replace", "in place"):
            with self.subTest(how):
                with self.job(batches(0, 33, 45, 65), end(80)):
                    first = self.fit(others=[Halving(how), donor := Donor(2)], max_epochs=4)
                self.assertEqual(first.rates, {0: 1, 1: 0.5, 2: 0.25, 3: 0.0625})
                with self.job(batches(46, 65), end(80), member=2) as sidecar:
                    sidecar.donated = donor.state
                    self.assertEqual(self.fit(others=[Halving(how)], max_epochs=4).rates, {2: 0.25, 3: 0.0625})

    def test_a_new_worker_whose_callback_does_not_replace_the_scheduler_is_warned(self):
        with self.job(batches(0, 33), end(40)):
            self.fit(others=[Halving("replace"), donor := Donor(1)])
        with self.job(batches(34), end(40), member=2) as sidecar:
            sidecar.donated = donor.state
            self.fit()
        self.assertIn("added the scheduler LambdaLR in other workers", str([*map(str, self.warned)]))

    def test_weight_averaging_is_updated_for_the_steps_and_epochs_of_all_workers(self):
        class Jumping(Module):
            """Its weight is 0 after the first step, and 1 after all others."""

            def training_step(self, batch, _):
                self.weight.data.fill_(self.global_step > 0)
                return 0 * self.weight.sum()

        rules = {"ema": lambda: callbacks.EMAWeightAveraging(decay=0.95), "mean": callbacks.WeightAveraging,
                 "every 3": lambda: callbacks.EMAWeightAveraging(decay=0.9, update_every_n_steps=3),
                 "epochs": lambda: callbacks.EMAWeightAveraging(decay=0.97, update_starting_at_epoch=0),
                 "own": lambda: callbacks.WeightAveraging(avg_fn=lambda old, new, _: old + (new - old)**2 / 9)}
        for name, rule in rules.items():
            with self.subTest(name):
                alone = self.fit(Jumping(), [rule()], max_epochs=4).weight.item()
                with self.job(batches(0, 1, 7, 45, 65), end(80)):
                    first = self.fit(Jumping(), [rule(), donor := Donor(2)], max_epochs=4)
                self.assertAlmostEqual(first.weight.item(), alone, delta=1e-5)
        with self.job(batches(46, 65), end(80), member=2) as sidecar:
            sidecar.donated = donor.state
            self.assertAlmostEqual(self.fit(Jumping(), [rule()], max_epochs=4).weight.item(), alone, delta=1e-5)

    def test_a_resumed_job_has_the_schedule_that_it_is_given(self):
        class Cosine(Module):
            def configure_optimizers(self):
                optimizer = torch.optim.SGD(self.parameters(), lr=self.schedule)
                return [optimizer], [torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, self.trainer.max_epochs)]

        with self.job(batches(0, 20), end(40)):
            self.fit(Cosine(1.0), [donor := Donor(1)], max_epochs=2)
        with self.job(batches(21, 40), end(80)) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            sidecar.checkpoint = donor.state
            self.assertEqual(self.fit(Cosine(2.0), max_epochs=4).rates, {1: 1.707107, 2: 1})

    def test_an_even_worker_has_the_steps_of_a_rank(self):
        class Steps(Module):
            def training_step(self, batch, index):
                seen.append((self.global_step, index, self.trainer.estimated_stepping_batches))
                return super().training_step(batch, index)

        seen = []
        with self.job(even(10, 4, rank=1), end(40), world=4):
            module = self.fit(Steps())
        self.assertEqual(seen, [(step, step % 5, 10) for step in range(10)])
        self.assertEqual((module.validated, self.scheduled()), ([(0, 5), (1, 10)], 10))

    def test_a_worker_that_makes_a_step_of_the_job_alone_validates_at_each_interval_once(self):
        with self.job(batches(*range(40)), end(40), world=2):
            self.assertEqual(self.fit(val_check_interval=0.5).validated, [(0, 5), (0, 10), (1, 15), (1, 20)])

    def test_a_synchronized_sum_covers_all_workers(self):
        class Sums(Module):
            def training_step(self, batch, index):
                self.log("all", 1.0, on_step=True, on_epoch=True, reduce_fx="sum", sync_dist=True)
                self.log("own", 1.0, on_step=False, on_epoch=True, reduce_fx="sum")
                return super().training_step(batch, index)

        for messages, own in ((even(10, 4), 5), (batches(0, 20, 30), 2)):
            with self.job(messages, end(40), world=4):
                self.fit(Sums())
            self.assertEqual([self.trainer.callback_metrics[name].item() for name in ("all_step", "all_epoch", "own")],
                             [4, 20, own])

    def test_a_checkpoint_of_another_world_size_is_refused(self):
        self.fit()
        with self.job(world=4), self.assertRaisesRegex(grapevine.Refused, "script.worldSize=1,"):
            self.fit(resume="kept/epoch=1-step=40.ckpt", max_epochs=20)

    def test_a_hook_that_reads_a_metric_which_only_the_chief_has_is_warned(self):
        class Reading(lightning.Callback):
            def on_train_epoch_end(self, trainer, module):
                trainer.callback_metrics["score"]

        with self.job(batches(0, 25, chief=False), end(40, chief=False, finalizes=False), member=2) as sidecar:
            self.assertRaises(SystemExit, self.fit, Module(), [Reading()])
        self.assertEqual(sidecar.warnings, ["MetricNotKnown"])

    def test_a_callback_that_adds_a_parameter_group_is_refused_before_the_first_step(self):
        with self.job():
            self.assertRaisesRegex(grapevine.Unsupported, "^BackboneFinetuning is not supported", self.fit,
                                   Module(), [lightning.pytorch.callbacks.BackboneFinetuning(1)])

    def test_nothing_is_patched_outside_a_job(self):
        def check():
            self.assertIs(type(self.trainer.strategy), lightning.pytorch.strategies.SingleDeviceStrategy)
            self.assertEqual([name for name in vars(self.kept) if name.startswith("on_")], [])

        self.assertEqual(len(self.fit().trained), 40)
        check()
        with self.job(batches(0, chief=False), end(40, chief=False), member=2):
            self.fit()
            check()

    def test_a_missing_name_is_reported_with_the_versions(self):
        with self.job(), mock.patch.object(lightning.pytorch.loops, "_TrainingEpochLoop", object):
            self.assertRaisesRegex(grapevine.Unsupported, f"{lightning.__version__} has no .*_batches_that_stepped.*"
                                   r"tested version \(2.6", self.fit)

    def test_every_private_name_in_use_is_checked(self):
        used = set(re.findall(r"(?<!\bself)\.(_[a-z]\w+)", inspect.getsource(compat)))
        self.assertIn("_batches_that_stepped", used)
        self.assertEqual(used - {name.rpartition(".")[2] for name in compat._NAMES}, {"_replace"})  # of a tuple


if __name__ == "__main__":
    unittest.main()
