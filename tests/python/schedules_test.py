# labels: also_oldest
"""Tests that the schedulers of a hand-written loop follow the job, against a fake sidecar."""

import unittest
from unittest import mock

import torch
from torch.optim import lr_scheduler

import grapevine
from fake_sidecar import SidecarTest, batches, donate, end
from grapevine import _job
from grapevine._job.decisions import Decisions
from grapevine._job.schedules import EpochSchedules, Schedules


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters())

    def train(self, scheduler, step=None, every=1, joined=True):
        """4 epochs of 20 batches. Returns the scheduler's steps after each call, and at the end. `every` 0: epoch."""
        loader = grapevine.loader(range(20))
        grapevine.join(self.model, self.optimizer, *[scheduler] * joined)
        step, seen, own = step or (lambda each: each.step()), [], 0
        for _ in grapevine.epochs(4):
            for _ in loader:
                self.optimizer.step()
                if every and (own := own + 1) % every == 0:
                    step(scheduler)
                    seen.append(scheduler.last_epoch)
            if not every:
                seen.append(scheduler.last_epoch)
                step(scheduler)
        grapevine.finish()
        return [*seen, scheduler.last_epoch]

    def test_a_scheduler_counts_the_batches_of_all_workers_up_to_the_last(self):
        with self.job(batches(0, 0, 9, 25, 38), end(80)):
            scheduler = lr_scheduler.OneCycleLR(self.optimizer, 1, total_steps=80)
            self.assertEqual(self.train(scheduler), [1, 2, 10, 26, 39, 80])

    def test_so_does_one_that_join_did_not_get_and_that_has_others_inside(self):
        inner = [lr_scheduler.ConstantLR(self.optimizer, 1), lr_scheduler.ExponentialLR(self.optimizer, 0.5)]
        with self.job(batches(0, 9), end(80)):
            scheduler = lr_scheduler.SequentialLR(self.optimizer, inner, milestones=[50])
            self.assertEqual((self.train(scheduler, joined=False), inner[1].last_epoch), ([1, 10, 80], 30))

    def test_undoing_the_step_after_an_interrupted_epoch_keeps_the_progress_of_a_warm_up(self):
        def rates(*messages, donated=None):
            optimizer, found = torch.optim.SGD(self.model.parameters(), lr=10), []
            decay, warm_up = lr_scheduler.StepLR(optimizer, 1, 0.5), lr_scheduler.LinearLR(optimizer, 0.1, 1, 9)
            with self.job(*messages) as sidecar:
                sidecar.donated, loader = donated, grapevine.loader(range(10))
                grapevine.join(self.model, optimizer, decay, warm_up)
                for _ in grapevine.epochs(2):
                    for _ in loader:
                        found.append(round(optimizer.param_groups[0]["lr"], 6))
                        optimizer.step()
                        warm_up.step()
                    decay.step()
                return found, donate()

        _, saved = rates(batches(0, 1, 4), end(7)[:1])
        self.assertEqual(rates(batches(7, 9, 10), end(20)[:1], donated=saved)[0], [8, 9, 5])

    def test_a_worker_that_waits_for_its_first_batch_passes_on_the_step_that_is_to_be_undone(self):
        def run(*messages, donated=None):
            """The rate in each epoch, and the states from the first wait for a batch and from the end."""
            optimizer, rates, states = torch.optim.SGD(self.model.parameters(), lr=8), {}, []
            decay = lr_scheduler.StepLR(optimizer, 1, 0.5)
            with self.job(*messages) as sidecar:
                sidecar.donated, loader = donated, grapevine.loader(range(10))
                sidecar.on_wait = lambda: states.append(donate())
                grapevine.join(self.model, optimizer, decay)
                for epoch in grapevine.epochs(3):
                    for _ in loader:
                        rates[epoch] = optimizer.param_groups[0]["lr"]
                        optimizer.step()
                    decay.step()
                return rates, states[0], donate()

        _, _, state = run(batches(0, 12), end(14)[:1])  # stopped in the second epoch
        for worker in ("resumed", "its first copy", "a copy of that"):
            rates, state, _ = run(batches(14, 20), end(30)[:1], donated=state)
            self.assertEqual(rates, {1: 4, 2: 2}, worker)

    def test_a_call_in_a_repeated_epoch_does_not_change_what_is_undone(self):
        optimizer = torch.optim.SGD(self.model.parameters(), lr=10)
        schedules = EpochSchedules([decay := lr_scheduler.StepLR(optimizer, 1, 0.5)], 0)
        snapshot = schedules.snapshot(0)
        optimizer.step()
        for step in (decay.step, lambda: None):
            with schedules.around_step(decay):
                step()
        schedules.undo_last_step(snapshot)
        self.assertEqual((decay.last_epoch, optimizer.param_groups[0]["lr"]), (0, 10))

    def test_accumulated_batches_are_one_step(self):
        with self.job(batches(0, 3, 9, 25, 38), end(80)):
            self.assertEqual(self.train(lr_scheduler.StepLR(self.optimizer, 1), every=2), [2, 13, 40])

    def test_a_short_step_at_the_end_of_an_epoch_is_no_measure_for_the_others(self):
        scheduler, seen = lr_scheduler.StepLR(self.optimizer, 1), []
        with self.job(batches(19, 20, 21, 22), end(40)[:1]):
            loader = grapevine.loader(range(10))
            grapevine.join(self.model, self.optimizer, scheduler)
            for _ in grapevine.epochs(4, accumulate=3):
                for batch in loader:
                    if int(batch) in (2, 5, 8, 9):
                        self.optimizer.step()
                        scheduler.step()
                        seen.append(scheduler.last_epoch)
        self.assertEqual([*seen, scheduler.last_epoch], [8, 9, 16])

    def test_a_worker_that_never_has_the_short_step_of_an_epoch_still_follows_the_jobs_steps(self):
        scheduler, seen, own = lr_scheduler.LambdaLR(self.optimizer, lambda _: 1), [], 0
        with self.job(batches(0, 1, 2, 3, 45, 46, 47, 48), end(50)):
            loader = grapevine.loader(range(5))
            grapevine.join(self.model, self.optimizer, scheduler)
            for _ in grapevine.epochs(10, accumulate=4):
                for _ in loader:
                    if _job.current().batches.ends_short_step(4) or (own := own + 1) % 4 == 0:  # as accelerate does
                        self.optimizer.step()
                        scheduler.step()
                        seen.append(scheduler.last_epoch)
            grapevine.finish()
        self.assertEqual([*seen, scheduler.last_epoch], [1, 19, 20])

    def resume(self, done, donated=None, joined=True):
        """From a checkpoint after 15 of an epoch's 20 batches. Returns the scheduler's steps at each step that counts,
        and the worker's state at the beginning of each epoch."""
        scheduler, seen, states = lr_scheduler.LambdaLR(self.optimizer, lambda _: 1), [], []
        scheduler.last_epoch = 15
        accelerate = mock.Mock()
        with self.job(batches(*done), end(40)[:1]) as sidecar:
            sidecar.donated, loader = donated, grapevine.loader(range(20))
            grapevine.join(self.model, self.optimizer, *[scheduler] * joined)
            with mock.patch.dict("sys.modules", {"accelerate": accelerate, "accelerate.data_loader": accelerate}):
                for epoch in grapevine.epochs(2):
                    states.append(donate())
                    for _ in accelerate.skip_first_batches(loader, 15) if epoch == 0 else loader:
                        self.optimizer.step()
                        scheduler.step()
                        seen += [] if _job.current().batches.extra else [scheduler.last_epoch]
        return seen, states

    def test_a_worker_that_begins_after_the_resumed_epoch_counts_its_skipped_batches_once(self):
        seen, states = self.resume([15, 20])
        self.assertEqual(seen, [16, 21])
        self.assertEqual([self.resume([22, 30], each)[0] for each in states], [[23, 31], [23, 31]])
        _, states = self.resume([15, 20], joined=False)
        self.assertEqual(self.resume([22, 30], states[1], joined=False)[0], [23, 31])

    def after_warm_up(self, first, donated=None):
        """Returns the steps of a scheduler that begins with batch 20 of 40, and the state before each batch."""
        scheduler, seen, states = lr_scheduler.LambdaLR(self.optimizer, lambda _: 1), [], {}
        with self.job(batches(*range(first, 40)), end(40)[:1]) as sidecar:
            sidecar.donated, loader = donated, grapevine.loader(range(10))
            grapevine.join(self.model, self.optimizer, scheduler)
            for epoch in grapevine.epochs(4):
                for batch in loader:
                    states[10 * epoch + int(batch)] = donate()
                    self.optimizer.step()
                    if epoch >= 2:
                        scheduler.step()
                        seen.append(scheduler.last_epoch)
        return seen, states

    def test_new_workers_continue_a_scheduler_that_follows_a_warm_up(self):
        states = {0: None}
        for first in (0, 15, 25, 26, 33):
            seen, states = self.after_warm_up(first, states[first])
            self.assertEqual(seen, list(range(max(first - 19, 1), 21)), first)

    def test_the_script_gets_what_its_schedulers_step_returns(self):
        for base, arguments, expected in ((lr_scheduler.ConstantLR, (), [1, 10]),
                                          (lr_scheduler.ReduceLROnPlateau, (0.5,), [1, 2])):
            class Returning(base):
                def step(self, *metric):
                    super().step(*metric)
                    return self.last_epoch

            with self.subTest(base), self.job(batches(0, 9), end(80)):
                found = []
                self.train(Returning(self.optimizer), lambda each, a=arguments, f=found: f.append(each.step(*a)))
                self.assertEqual(found, expected)

    def test_a_scheduler_is_not_stepped_past_its_limit(self):
        with self.job(batches(0), end(80)):
            self.assertEqual(self.train(lr_scheduler.OneCycleLR(self.optimizer, 1, total_steps=79)), [1, 79])

    def test_only_one_cycle_has_a_limit(self):
        for total_steps in (None, 5):
            with self.subTest(total_steps), self.job(batches(0, 9), end(80)):
                scheduler = lr_scheduler.StepLR(self.optimizer, 1)
                scheduler.total_steps = total_steps
                self.assertEqual(self.train(scheduler), [1, 10, 80])

    def test_a_scheduler_that_the_script_has_stopped_stepping_stays_where_it_is(self):
        with self.job(batches(0, 1, 2, 3, 4, 5), end(80)):
            warmup = lr_scheduler.StepLR(self.optimizer, 1)
            self.assertEqual(self.train(warmup, lambda each: each.last_epoch < 3 and each.step())[-1], 3)

    def test_a_scheduler_counts_the_epochs_that_pass_without_this_worker(self):
        with self.job(batches(0, 45), end(80)):
            self.assertEqual(self.train(lr_scheduler.StepLR(self.optimizer, 1), every=0), [0, 2, 4])

    def test_a_job_that_is_stopped_leaves_the_scheduler_where_it_is(self):
        scheduler, seen = lr_scheduler.StepLR(self.optimizer, 1), []
        with self.job(batches(0, 9), end(15)), self.assertRaises(KeyboardInterrupt):
            self.train(scheduler, lambda each: (each.step(), seen.append(each.last_epoch)))
        self.assertEqual([*seen, scheduler.last_epoch], [1, 10, 15])

    def test_schedulers_are_as_before_after_the_job(self):
        step = lr_scheduler.LRScheduler.step
        with self.job(batches(0), end(80)):
            self.train(lr_scheduler.StepLR(self.optimizer, 1))
            self.assertIs(lr_scheduler.LRScheduler.step, step)

    def test_the_script_may_train_the_model_with_any_optimizer_after_the_job(self):
        with self.job(batches(0), end(80)):
            self.train(lr_scheduler.StepLR(self.optimizer, 1))
            torch.optim.SGD(self.model.parameters()).step()
            self.assertFalse(self.optimizer._optimizer_step_pre_hooks or self.optimizer._optimizer_step_post_hooks)

    def test_a_scheduler_that_stops_counting_does_not_hang(self):
        class Warmup(lr_scheduler.ExponentialLR):
            def step(self, *_):
                if self.last_epoch < 3:
                    super().step()

        with self.job():
            scheduler, schedules = Warmup(self.optimizer, 1), Schedules(Decisions([]))
            schedules.add(scheduler, lambda: 5)
            scheduler.step()  # a framework's own call
            self.assertEqual(scheduler.last_epoch, 0)
            schedules.follow()
            self.assertEqual(scheduler.last_epoch, 3)


if __name__ == "__main__":
    unittest.main()
