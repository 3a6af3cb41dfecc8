"""Tests the steps, evaluations and checkpoints of Hugging Face's Trainer exactly, against a fake sidecar."""

import contextlib
import importlib
import io
import os
import pathlib
import unittest
from unittest import mock

import torch
import transformers
from transformers.trainer_callback import CallbackHandler

import grapevine.transformers
from fake_sidecar import SidecarTest, batches, end
from grapevine._weights.buffer import SharedBuffer

STEPS = {"eval_strategy": "steps", "eval_steps": 5, "save_steps": 5}
EPOCHS = {"eval_strategy": "epoch", "save_strategy": "epoch"}
BEST = {"load_best_model_at_end": True, "metric_for_best_model": "score", "greater_is_better": False}


class Model(torch.nn.Module):
    """Its weight counts the steps of this worker, and its loss is always 1."""

    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(1))

    def forward(self, labels):
        if self.training:
            self.weight.data += 1
        return {"loss": 1 + 0 * self.weight.sum(), "logits": labels}


class Lost(transformers.TrainerCallback):
    """Ends the worker in the evaluation at this step."""

    def __init__(self, step):
        self.step = step

    def on_evaluate(self, args, state, control, **_):
        if state.global_step == self.step:
            raise InterruptedError


def patched():
    return (CallbackHandler.on_train_begin, transformers.trainer.skip_first_batches,
            transformers.trainer.get_last_checkpoint, transformers.trainer_utils.get_last_checkpoint)


def evaluated(trainer):
    return [entry["step"] for entry in trainer.state.log_history if "eval_loss" in entry]


def saved():
    return sorted(int(path.name.split("-")[1]) for path in pathlib.Path("out").glob("checkpoint-*"))


class Test(SidecarTest):
    def train(self, callbacks=(), scores=(), resume=None, evaluate=None, **options):
        """By default 2 epochs of 20 steps. `scores`: the results of this worker's evaluations."""
        own = importlib.reload(grapevine.transformers).GossipCallback(evaluate)  # it patches when it is imported
        arguments = transformers.TrainingArguments("out", **{
            "num_train_epochs": 2, "per_device_train_batch_size": 1, "use_cpu": True, "report_to": [],
            "disable_tqdm": True, **options})
        samples, scores = [{"labels": 0}] * 20, iter(scores)
        self.trainer = transformers.Trainer(Model(), arguments, train_dataset=samples, eval_dataset=samples[:1],
                                            compute_metrics=lambda _: {"score": next(scores, 9)},
                                            callbacks=[*callbacks, own])
        with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
            self.output = self.trainer.train(resume)
        return self.trainer

    def test_the_chief_evaluates_and_saves_at_each_multiple(self):
        with self.job(batches(0, 4, 7, 12, 17, 23, 26, 31, 36), end(40)) as sidecar:
            trainer = self.train(**STEPS)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([5, 10, 15, 20, 25, 30, 35, 40],))
        self.assertEqual((trainer.state.global_step, trainer.state.epoch, trainer.lr_scheduler.last_epoch), (40, 2, 40))
        self.assertEqual(sidecar.result, {"loss": 1, "metrics": {"eval_score": 9}})

    def test_evaluations_and_checkpoints_have_their_own_intervals(self):
        with self.job(batches(0, 13, 14, 22, 25, 31), end(40)):
            trainer = self.train(eval_strategy="steps", eval_steps=10, save_steps=12)
        self.assertEqual((evaluated(trainer), saved()), ([10, 20, 30, 40], [12, 24, 40]))

    def test_the_chief_makes_up_for_an_epoch_that_has_passed_without_it(self):
        with self.job(batches(0, 43, 44), end(60)):
            trainer = self.train(num_train_epochs=3, **EPOCHS)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([20, 40, 60],))

    def test_logged_losses_are_means_of_the_steps_of_this_worker(self):
        with self.job(batches(0, 4, 12, 23, 31), end(40)):
            history = self.train(logging_steps=10).state.log_history
        self.assertEqual([(each["step"], each["loss"]) for each in history[:-1]], [(10, 1), (20, 1), (30, 1), (40, 1)])
        self.assertEqual(self.output.metrics["train_loss"], 1)

    def test_accumulated_batches_are_one_step(self):
        with self.job(batches(0, 1, 12, 13, 20, 21, 32, 33), end(40)):
            trainer = self.train(gradient_accumulation_steps=2, **STEPS)
        self.assertEqual((evaluated(trainer), trainer.lr_scheduler.last_epoch), ([5, 10, 15, 20], 20))

    def test_other_workers_neither_evaluate_nor_save_and_exit_at_the_end(self):
        with self.job(batches(0, 7, 23, chief=False), end(40, chief=False, finalizes=False), member=2):
            self.assertRaises(SystemExit, self.train, **STEPS)
        self.assertEqual((evaluated(self.trainer), saved()), ([], []))

    def test_a_successor_continues_the_history_and_the_best_model_of_a_lost_chief(self):
        with self.job(batches(0, 6, 11, 16)) as lost:
            self.assertRaises(InterruptedError, self.train, [Lost(15)], scores=[3, 1], **STEPS, **BEST)
        self.assertEqual(list(lost.published[-1]), ["epochs", "evaluations", "found", "saved", "best", "callbacks"])
        with self.job(batches(1, 16, chief=False, state=lost.published[-1]), batches(18, 22), end(40), member=2):
            trainer = self.train(**STEPS, **BEST, disable_tqdm=False)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([5, 10, 15, 20, 40],))
        self.assertEqual((trainer.state.best_model_checkpoint, trainer.model.weight.item()), ("out/checkpoint-10", 2))

    def test_a_successor_makes_up_for_the_end_of_an_epoch(self):
        with self.job(batches(0, 22)) as lost:
            self.assertRaises(InterruptedError, self.train, [Lost(20)], **EPOCHS)
        with self.job(batches(1, 23, chief=False, state=lost.published[-1]), batches(25, 27), end(40), member=2):
            trainer = self.train(**EPOCHS)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([20, 40],))

    def test_all_workers_lower_the_rate_after_the_evaluations_of_the_chief(self):
        options = {"lr_scheduler_type": "reduce_lr_on_plateau", "lr_scheduler_kwargs": {"patience": 0, "factor": 0.5},
                   "learning_rate": 1, **STEPS, **BEST}
        with self.job(batches(0, 6, 11, 16, 17), end(40, finalizes=False)) as chief:
            self.assertRaises(SystemExit, self.train, scores=[1, 2, 3], **options)
        told = [batches(1 + at, chief=False, state=state) for at, state in enumerate(chief.published)]
        with self.job(*told, end(40, chief=False, finalizes=False), member=2):
            self.assertRaises(SystemExit, self.train, **options)
        self.assertEqual(self.trainer.optimizer.param_groups[0]["lr"], 0.25)

    def test_a_trainer_that_stops_early_returns_its_best_model(self):
        for name, options in ("steps", {**STEPS, "eval_steps": 20, "save_steps": 20}), ("epochs", EPOCHS):
            with self.subTest(name), self.job(batches(0, 20, 40, 60, 80), end(100)) as sidecar:
                trainer = self.train([transformers.EarlyStoppingCallback(1)], [2, 1, 3], num_train_epochs=5,
                                     **options, **BEST)
                self.assertEqual((trainer.state.global_step, trainer.model.weight.item()), (60, 2))
                self.assertEqual(sidecar.result["metrics"], {"eval_score": 1})

    def test_a_best_model_that_is_loaded_before_the_final_average_is_kept_in_the_shared_buffer(self):
        """A copy on the GPU might not fit."""
        class Stop(transformers.TrainerCallback):
            def on_evaluate(self, args, state, control, **_):
                control.should_training_stop = state.global_step == 40

        with (self.job(batches(0, 20, 40), end(60)), mock.patch.object(
                SharedBuffer, "keep_weights", autospec=True, side_effect=SharedBuffer.keep_weights) as keep):
            trainer = self.train([Stop()], [1, 2], num_train_epochs=3, **EPOCHS, **BEST)
        self.assertEqual((trainer.model.weight.item(), keep.call_count), (1, 1))

    def test_a_job_that_is_stopped_saves_and_returns_its_last_model(self):
        with self.job(batches(0, 6, 7), end(8)):
            trainer = self.train(scores=[1], **STEPS, **BEST)
        self.assertEqual((saved(), trainer.state.global_step, trainer.model.weight.item()), ([5, 8], 8, 3))

    def test_a_job_resumes_from_the_last_complete_checkpoint_of_the_trainer(self):
        self.train(max_steps=12, save_steps=12)
        os.mkdir("out/checkpoint-13")
        os.utime("out/checkpoint-13", (0, 0))  # it is not of this job, so it stays
        with self.job(batches(12, 14, 22, 25, 37), end(40)) as sidecar:
            trainer = self.train(resume=True, save_steps=12)
        self.assertEqual((sidecar.model["batches_before"], saved()), (12, [12, 13, 24, 36, 40]))
        self.assertEqual((trainer.model.weight.item(), trainer.lr_scheduler.last_epoch), (12 + 5, 40))

    def test_unfinished_checkpoints_of_the_job_are_deleted(self):
        os.makedirs("out/checkpoint-7")
        os.utime("out/checkpoint-7", (2**32, 2**32))  # as if a lost chief had begun it meanwhile
        with self.job(batches(0), end(40)):
            self.train(**STEPS)
        self.assertEqual(saved(), [40])

    def test_evaluate_gives_the_result(self):
        with self.job(batches(0), end(40)) as sidecar:
            self.train(evaluate=lambda: 0.5)
        self.assertEqual(sidecar.result, {"accuracy": 0.5})

    def test_a_second_call_of_train_is_refused_after_an_error_and_trains_alone_after_the_job(self):
        with self.job(batches(0, 6)):
            self.assertRaises(InterruptedError, self.train, [Lost(5)], **STEPS)
            self.assertRaisesRegex(grapevine.Unsupported, "called again", self.trainer.train)
        with self.job(batches(0), end(40)), contextlib.redirect_stdout(io.StringIO()):
            self.train().train()
        self.assertEqual(self.trainer.model.weight.item(), 1 + 40)

    def test_nothing_is_patched_outside_a_job(self):
        before = patched()
        self.assertTrue(all(each.__module__.startswith(("transformers.", "accelerate.")) for each in before))
        self.assertEqual((self.train().model.weight.item(), patched()), (40, before))
        with self.job(batches(0), end(40)):
            self.train()
            self.assertEqual(patched(), before)

    def test_a_missing_name_is_reported_with_the_versions(self):
        with self.job(), mock.patch.dict(vars(transformers.trainer)):
            del transformers.trainer.skip_first_batches
            self.assertRaisesRegex(grapevine.Unsupported, f"transformers {transformers.__version__} has no "
                                   r"trainer.skip_first_batches.*\(4.57 to ", self.train)


if __name__ == "__main__":
    unittest.main()
