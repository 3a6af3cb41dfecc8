# labels: slow each_change frameworks also_earlier also_oldest
"""Tests the steps, evaluations and checkpoints of Hugging Face's Trainer exactly, against a fake sidecar."""

import contextlib
import importlib
import io
import os
import pathlib
import unittest
import warnings
from unittest import mock

import torch
import transformers
from transformers.trainer_callback import CallbackHandler

import grapevine.transformers
from fake_sidecar import STOPPED, SidecarTest, batches, donate, end, even
from grapevine._weights.buffer import SharedBuffer

STEPS = {"eval_strategy": "steps", "eval_steps": 5, "save_steps": 5}
EPOCHS = {"eval_strategy": "epoch", "save_strategy": "epoch"}
BEST = {"load_best_model_at_end": True, "metric_for_best_model": "score", "greater_is_better": False}


class Model(torch.nn.Module):
    """Its weight counts the steps of this worker, and its loss is always 1."""

    main_input_name = "labels"  # so each batch has one token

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


class Donor(transformers.TrainerCallback):
    """Keeps the worker's state after its last step."""

    def on_pre_optimizer_step(self, *_, **__):
        self.state = donate()


class Counting(transformers.Trainer):
    """Each batch has 100 operations, and 7 tokens that are counted as TRL counts them."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self._total_train_tokens, self._metrics = 0, {"train": {}}

    def floating_point_ops(self, inputs):
        return 100

    def training_step(self, *args):
        self._total_train_tokens += 7
        self._metrics["train"]["num_tokens"] = [self._total_train_tokens]
        return super().training_step(*args)

    def log(self, logs, *args):
        super().log({**logs, **{name: values[0] for name, values in self._metrics["train"].items()}}, *args)


class Searching(transformers.Trainer):
    """Calls `train` as `hyperparameter_search` does for a trial."""

    def train(self, resume):
        with mock.patch("transformers.integrations.hp_params", dict), mock.patch.object(self, "_get_output_dir"):
            return super().train(resume, trial={"seed": self.args.seed})


COUNTS = {"kind": Counting, "include_num_input_tokens_seen": "all", "logging_steps": 10}


def counted(trainer):
    return [(each["step"], each["num_input_tokens_seen"], each["num_tokens"])
            for each in trainer.state.log_history if "loss" in each]


def patched():
    return (CallbackHandler.on_train_begin, transformers.trainer.skip_first_batches,
            transformers.trainer.get_last_checkpoint, transformers.trainer_utils.get_last_checkpoint)


def evaluated(trainer):
    return [entry["step"] for entry in trainer.state.log_history if "eval_loss" in entry]


def saved():
    return sorted(int(path.name.split("-")[1]) for path in pathlib.Path("out").glob("checkpoint-*"))


class Test(SidecarTest):
    def train(self, callbacks=(), scores=(), resume=None, evaluate=None, kind=transformers.Trainer, model=None,
              **options):
        """By default 2 epochs of 20 steps. `scores`: the results of this worker's evaluations."""
        own = importlib.reload(grapevine.transformers).GossipCallback(evaluate)  # it patches when it is imported
        arguments = transformers.TrainingArguments("out", **{
            "num_train_epochs": 2, "per_device_train_batch_size": 1, "use_cpu": True, "report_to": [],
            "disable_tqdm": True, **options})
        samples, scores = [{"labels": 0}] * 20, iter(scores)
        self.trainer = kind(model or Model(), arguments, train_dataset=samples, eval_dataset=samples[:1],
                            compute_metrics=lambda _: {"score": next(scores, 9)}, callbacks=[*callbacks, own])
        with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
            self.output = self.trainer.train(resume)
        return self.trainer

    def test_the_chief_evaluates_and_saves_at_each_multiple(self):
        with self.job(batches(0, 4, 7, 12, 17, 23, 26, 31, 36), end(40)) as sidecar:
            trainer = self.train(**STEPS)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([5, 10, 15, 20, 25, 30, 35, 40],))
        self.assertEqual((trainer.state.global_step, trainer.state.epoch, trainer.lr_scheduler.last_epoch), (40, 2, 40))
        self.assertEqual(sidecar.result, {"loss": 1, "metrics": {"eval_score": 9}})

    def test_the_step_of_a_new_worker_does_not_go_back_to_one_that_the_chief_has_not_published(self):
        with self.job(batches(0), end(40)) as chief:
            self.train()
        seen, watches = [], transformers.TrainerCallback()
        watches.on_step_begin = lambda args, state, *_, **__: seen.append(state.global_step)
        with self.job(batches(12, 13, 14, chief=False, state=chief.published[0]), end(15, False, False), member=2):
            self.assertRaises(SystemExit, self.train, [watches], logging_steps=10)
        self.assertEqual(seen, [12, 13, 14])

    def test_a_chief_that_loses_its_role_in_a_step_saves_no_more(self):
        stalls = transformers.TrainerCallback()
        stalls.on_optimizer_step = lambda args, state, *_, **__: sidecar.end_term() if state.global_step == 5 else None
        with self.job(batches(0, 4, 7, 12), batches(23, chief=False), end(40, chief=False, finalizes=False)) as sidecar:
            with self.assertRaises(SystemExit):
                self.train([stalls], **STEPS)
        self.assertEqual((evaluated(self.trainer), saved()), ([5], [5]))

    def test_the_large_staging_buffer_is_freed_for_each_evaluation(self):
        seen, watches = [], transformers.TrainerCallback()
        watches.on_step_begin = lambda *_, **__: shrink.reset_mock()
        watches.on_prediction_step = lambda *_, **__: seen.append(shrink.called)
        for options in ({"eval_strategy": "steps", "eval_steps": 10}, EPOCHS):
            with self.job(batches(0, 12, 23, 31), end(40)), mock.patch.object(SharedBuffer, "shrink") as shrink:
                self.train([watches], **options)
        self.assertEqual(seen, 6 * [True])

    def test_evaluations_and_checkpoints_have_their_own_intervals(self):
        with self.job(batches(0, 13, 14, 22, 25, 31), end(40)):
            trainer = self.train(eval_strategy="steps", eval_steps=10, save_steps=12)
        self.assertEqual((evaluated(trainer), saved()), ([10, 20, 30, 40], [12, 24, 40]))

    def test_the_chief_makes_up_for_an_epoch_that_has_passed_without_it(self):
        with self.job(batches(0, 43, 44), end(60)):
            trainer = self.train(num_train_epochs=3, **EPOCHS)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([20, 40, 60],))

    def test_the_trainers_logs_are_the_jobs_curves(self):
        with self.job(batches(0, 4, 12, 23, 31), end(40)) as sidecar:
            self.train(logging_steps=10, eval_strategy="epoch")
        self.assertEqual(sidecar.numbers["loss"], [(10, 1), (20, 1), (30, 1), (40, 1)])
        self.assertEqual(sidecar.numbers["eval_loss"], [(20, 1), (40, 1)])
        self.assertIn("learning_rate", sidecar.numbers)

    def test_a_job_without_evaluations_gets_the_result_of_evaluate_after_train(self):
        with self.job(batches(0, 20), end(40)) as sidecar:
            trainer = self.train()
            self.assertEqual(sidecar.result, {})
            trainer.evaluate()
        self.assertEqual((sidecar.result["loss"], sidecar.numbers["eval_loss"]), (1, [(40, 1)]))

    def test_logged_losses_are_means_of_the_steps_of_this_worker(self):
        with self.job(batches(0, 4, 12, 23, 31), end(40)):
            history = self.train(logging_steps=10).state.log_history
        self.assertEqual([(each["step"], each["loss"]) for each in history[:-1]], [(10, 1), (20, 1), (30, 1), (40, 1)])
        self.assertEqual(self.output.metrics["train_loss"], 1)

    def test_tokens_and_operations_are_those_of_all_workers(self):
        with self.job(batches(0, 4, 12, 23, 31), end(40)):
            trainer = self.train(save_steps=20, **COUNTS)
        self.assertEqual(counted(trainer), [(step, step, 7 * step) for step in (10, 20, 30, 40)])
        kept = transformers.TrainerState.load_from_json("out/checkpoint-20/trainer_state.json")
        self.assertEqual((kept.total_flos, self.output.metrics["total_flos"]), (2000, 4000))

    def test_a_successor_and_a_new_worker_continue_the_counts_of_the_job(self):
        with self.job(batches(0, 6, 11, 16)) as lost:
            self.assertRaises(InterruptedError, self.train, [Lost(15), donor := Donor()], **STEPS, **COUNTS)
        for state, donated in (lost.published[-1], None), (None, donor.state):
            with (self.subTest(new=state is None), mock.patch.object(Counting, "floating_point_ops", lambda *_: 1),
                  self.job(batches(12, 16, chief=False, state=state), batches(22), end(40), member=2) as sidecar):
                sidecar.donated = donated
                self.assertEqual(self.train(**COUNTS).state.total_flos, 10 * 100 + 30 * 1)

    def test_a_resumed_job_continues_the_counts_of_its_checkpoint(self):
        self.train(max_steps=12, save_steps=12, **COUNTS)
        with self.job(batches(12, 14, 22, 31, 32), end(40)):
            trainer = self.train(resume=True, **COUNTS)
        self.assertEqual(counted(trainer), [(step, step, 7 * step) for step in (10, 20, 30, 40)])
        self.assertEqual(trainer.state.total_flos, 4000)

    def test_the_epoch_of_a_stream_counts_its_passes(self):
        class Samples(torch.utils.data.IterableDataset):
            def __iter__(self):
                return iter([{"labels": 0}] * 15)

        def streaming(*args, **kwargs):
            return transformers.Trainer(*args, **{**kwargs, "train_dataset": Samples()})

        def epochs():
            trainer = self.train(kind=streaming, max_steps=40, logging_steps=10)
            return [each["epoch"] for each in trainer.state.log_history]

        alone = epochs()
        with self.job(batches(0, 4, 12, 18, 23, 31, 38), end(40)):
            self.assertEqual((epochs(), alone), 2 * ([0.25, 1.125, 1.375, 2.25, 2.25],))

    def donor(self, **options):
        with self.job(batches(0), end(40)):
            self.train([donor := Donor()], **options)
        return donor.state

    def continue_from(self, state, done=40, source="donated", **options):
        """A worker starts with this state, and trains until the job ends."""
        options.setdefault("model", Model()).weight.data += 5  # the steps so far
        with self.job(batches(5), end(done), member=2) as sidecar:
            setattr(sidecar, source, state)
            self.assertEqual(self.train(**options).state.global_step, done)

    def test_a_resumed_job_has_the_rate_and_the_length_that_it_is_given(self):
        class Rates(transformers.TrainerCallback):
            def on_pre_optimizer_step(self, *_, optimizer, **__):
                rates.append(optimizer.param_groups[0]["lr"])

        with self.job(batches(0, 4, 5), end(40)):
            self.train([donor := Donor()], learning_rate=1.0)
        for options, done, rate in (({"learning_rate": 0.5}, 40, 0.5 * 35 / 40),
                                    ({"learning_rate": 1.0, "max_steps": 80}, 80, 75 / 80)):
            rates = []
            with mock.patch("fake_sidecar._check_passes_on"):
                self.continue_from(donor.state, done, "checkpoint", callbacks=[Rates()], **options)
            self.assertAlmostEqual(rates[0], rate)

    def test_a_new_worker_continues_the_running_mean_of_trl(self):
        def with_mean(mean):
            running = type("RunningMoments", (), {})()
            running.mean, running.accelerator = mean, object()
            return type("Trainer", (transformers.Trainer,), {"running": running})

        self.continue_from(self.donor(kind=with_mean(-1.5)), kind=with_mean(0))
        self.assertEqual(self.trainer.running.mean, -1.5)

    def test_a_search_runs_in_one_worker_and_its_first_trial_is_not_the_result(self):
        with self.job(batches(0), end(40)) as sidecar, self.assertWarnsRegex(UserWarning, "runs in one worker"):
            self.train(kind=Searching, eval_strategy="epoch", save_strategy="no")
        self.assertEqual((evaluated(self.trainer), sidecar.result), ([40], {}))
        with self.job([STOPPED], member=2) as sidecar, mock.patch.dict(os.environ, GRAPEVINE_POD="train-1-0"):
            self.assertRaisesRegex(SystemExit, "^0$", self.train, kind=Searching)
        self.assertIsNone(sidecar.model)

    def test_callbacks_run_once_for_each_own_step(self):
        class Steps(transformers.TrainerCallback):
            def on_step_begin(self, *_, **__):
                self.begun = True

            def on_step_end(self, args, state, control, **_):
                del self.begun
                seen.append((state.global_step, state.epoch))

        for world, messages, steps in ((1, batches(3, 4, 19, 27, 33), [4, 15, 20, 30, 40]),
                                       (4, even(10, 4, rank=3), range(1, 11))):
            seen = []
            with self.job(messages, end(40), world=world):
                self.train([Steps()], **STEPS)
            self.assertEqual(seen, [(step, step * world / 20) for step in steps])

    def test_with_a_world_size_the_numbers_are_those_of_ddp(self):
        for messages in (even(20, 2), batches(0, 1, 2, 9, 19, 20, 21, 22, 39)):
            with self.job(messages, end(40), world=2):
                trainer = self.train(**COUNTS)
            self.assertEqual(counted(trainer), [(10, 20, 140), (20, 40, 280)])
            self.assertEqual((trainer.state.max_steps, trainer.lr_scheduler.last_epoch), (20, 20))
            self.assertEqual(self.output[:2], (20, 1))

    def test_a_checkpoint_of_another_world_size_is_refused(self):
        self.train(max_steps=12, save_steps=12)
        with self.job(world=2), self.assertRaisesRegex(grapevine.Refused, "script.worldSize=1,"):
            self.train(resume=True)

    def test_a_callback_may_cancel_a_checkpoint(self):
        class Late(transformers.TrainerCallback):
            def on_step_end(self, args, state, control, **_):
                control.should_save &= state.global_step > 20

        with self.job(batches(0, 6, 11, 22, 26), end(40)):
            self.train([Late()], **STEPS)
        self.assertEqual(saved(), [25, 40])

    def test_metrics_that_are_no_numbers_are_left_out_of_the_result(self):
        with self.job(batches(0, 12, 25), end(40)) as sidecar:
            self.train(scores=[[0.5, 1.0], {"a": 1}, "text", None], eval_strategy="steps", eval_steps=10)
        self.assertEqual(sidecar.result, {"loss": 1.0})

    def test_a_script_that_trains_again_after_the_job_is_warned_once(self):
        with self.job(batches(0), end(40)) as sidecar, warnings.catch_warnings(record=True) as warned:
            warnings.simplefilter("always")
            self.train()
            self.train()
        self.assertEqual(sidecar.warnings, ["TrainsAfterJob"])
        self.assertEqual(sum("now trains in a single worker" in str(each.message) for each in warned), 1)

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
        self.assertEqual(list(lost.published[-1]), ["epochs", "number", "carry", "large", "after", "position",
                                                    "changes", "saved", "best", "callbacks", "counts"])
        with self.job(batches(1, 16, chief=False, state=lost.published[-1]), batches(18, 22), end(40), member=2):
            trainer = self.train(**STEPS, **BEST, disable_tqdm=False)
        self.assertEqual((evaluated(trainer), saved()), 2 * ([5, 10, 15, 20, 40],))
        self.assertEqual((trainer.state.best_model_checkpoint, trainer.model.weight.item()), ("out/checkpoint-10", 2))

    def test_a_resumed_job_keeps_its_best_checkpoint(self):
        options = {"save_total_limit": 2, **STEPS, **BEST}
        with self.job(batches(0, 4, 9, 14, 15), end(40)[:2]):
            self.assertRaises(InterruptedError, self.train, [donor := Donor(), Lost(40)], scores=[3, 1, 2], **options)
        with self.job(batches(16, 19, 24, 29), end(40)) as sidecar:
            sidecar.checkpoint = donor.state
            trainer = self.train(**options)
        self.assertEqual((trainer.state.best_model_checkpoint, saved()), ("out/checkpoint-10", [10, 40]))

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
        told = [batches(21 + at, chief=False, state=state) for at, state in enumerate(chief.published)]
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

    def test_a_job_that_is_stopped_saves_its_last_model_and_raises(self):
        publishes = transformers.TrainerCallback()
        publishes.on_train_end = lambda *_, **__: self.fail("training has not ended")
        with self.job(batches(0, 6, 7), end(8)) as sidecar, self.assertRaises(KeyboardInterrupt):
            self.train([publishes], scores=[1], save_total_limit=1, **STEPS, **BEST)
        trainer = self.trainer
        self.assertEqual((saved(), trainer.state.global_step, trainer.model.weight.item()), ([5, 8], 8, 3))
        self.assertEqual(sidecar.result["metrics"], {"eval_score": 1})

    def test_it_does_so_too_if_a_callback_stops_at_the_same_time(self):
        stops = transformers.TrainerCallback()
        stops.on_epoch_end = lambda args, state, control, **_: setattr(control, "should_training_stop", True)
        with self.job(batches(0, 6, 7), end(8)), self.assertRaises(KeyboardInterrupt):
            self.train([stops], scores=[1], **STEPS, **BEST)
        self.assertEqual((saved(), self.trainer.model.weight.item()), ([5, 8], 3))

    def test_a_worker_with_more_batches_than_its_epochs_have_makes_all_steps(self):
        with self.job(batches(*range(19), 19, 19, *range(20, 40)), end(40)):
            trainer = self.train()
        self.assertEqual((trainer.model.weight.item(), trainer.state.num_train_epochs), (41, 2))

    def test_epochs_that_a_callback_ends_count_as_they_do_alone(self):
        cuts = transformers.TrainerCallback()
        cuts.on_step_end = lambda args, state, control, **_: setattr(
            control, "should_epoch_stop", state.global_step % 3 == 0)
        alone = self.train([cuts]).model.weight.item()
        with self.job(batches(*range(8)), end(40)):
            self.assertEqual((self.train([cuts]).model.weight.item(), alone), (6, 6))

    def test_a_loop_that_ends_by_itself_does_not_count_the_remaining_batches_as_done(self):
        class OneEpoch(transformers.Trainer):
            def set_initial_training_values(self, *args):
                return 1, *super().set_initial_training_values(*args)[1:]

        with self.job(batches(0, 20)):
            self.assertRaisesRegex(grapevine.Error, "ended at step 20 of 40", self.train, kind=OneEpoch)

    def test_a_job_resumes_from_the_last_complete_checkpoint_of_the_trainer(self):
        self.train(max_steps=12, save_steps=12)
        os.mkdir("out/checkpoint-13")
        os.utime("out/checkpoint-13", (0, 0))  # it is not of this job, so it stays
        with self.job(batches(12, 14, 22, 25, 37), end(40)) as sidecar:
            trainer = self.train(resume=True, save_steps=12)
        self.assertEqual((sidecar.model["batches_before"], saved()), (12, [12, 13, 24, 36, 40]))
        self.assertEqual((trainer.model.weight.item(), trainer.lr_scheduler.last_epoch), (12 + 5, 40))

    def test_folders_that_the_trainer_has_not_written_are_kept(self):
        def export():
            for name in 7, "best":
                os.makedirs(f"out/checkpoint-{name}", exist_ok=True)

        with self.job(batches(0), end(40)) as sidecar:
            sidecar.on_wait = export
            self.train(**STEPS)
        self.assertCountEqual(os.listdir("out"), ["checkpoint-7", "checkpoint-40", "checkpoint-best"])

    def test_a_checkpoint_that_was_cut_off_is_not_resumed(self):
        self.train(max_steps=20, save_steps=5)
        pathlib.Path("out/checkpoint-20/checkpoint-is-incomplete.txt").touch()
        os.truncate("out/checkpoint-15/trainer_state.json", 9)
        os.remove("out/checkpoint-10/trainer_state.json")
        with self.job():
            importlib.reload(grapevine.transformers)
            self.assertEqual(transformers.trainer_utils.get_last_checkpoint("out"), "out/checkpoint-5")

    @unittest.skipUnless(hasattr(transformers.TrainingArguments, "enable_jit_checkpoint"), "needs transformers 5")
    def test_after_sigterm_each_worker_leaves_and_only_the_chief_saves(self):
        def request(*_, **__):
            (manager,) = (each.jit_manager for each in self.trainer.callback_handler.callbacks
                          if hasattr(each, "jit_manager"))
            manager.is_checkpoint_requested = True  # as some seconds after the signal

        self.train(max_steps=2, save_steps=2)
        preempts = transformers.TrainerCallback()
        preempts.on_optimizer_step = request
        for member, expected in (2, [2]), (1, [8]):
            with self.job(batches(7, 8, chief=member == 1), member=member) as sidecar:
                self.assertRaises(SystemExit, self.train, [preempts], enable_jit_checkpoint=True, save_total_limit=1)
            self.assertEqual((saved(), sidecar.left["kind"]), (expected, "leave"))

    def test_evaluate_gives_the_result(self):
        with self.job(batches(0), end(40)) as sidecar:
            self.train(evaluate=lambda: 0.5)
        self.assertEqual(sidecar.result, {"accuracy": 0.5})

    def test_a_trainer_with_a_loop_of_its_own_is_refused(self):
        class Own(transformers.Trainer):
            def train(self, _):
                self.callback_handler.on_train_begin(self.args, self.state, self.control)

        with self.job():
            self.assertRaisesRegex(grapevine.Unsupported, "a training loop of its own", self.train, kind=Own)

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
