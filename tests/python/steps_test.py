# labels: also_oldest
"""Tests steps(), due() and a loop's start exactly: outside a job, and against a fake sidecar."""

import unittest
import warnings
from unittest import mock

import torch
from torch.optim import lr_scheduler

import grapevine
from fake_sidecar import SidecarTest, batches, end
from grapevine import _job


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.model = torch.nn.Linear(1, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters())

    def alone(self):
        return mock.patch.object(_job, "_current", None)

    def train(self, *intervals, count=40, start=0, lost=None):
        """Returns the steps, and for each interval those at which it was due. `lost`: the step that ends the worker."""
        grapevine.join(self.model, self.optimizer)
        seen, due = [], {every: [] for every in intervals}
        for step in grapevine.steps(count, start):
            seen.append(step)
            before = [every for every in intervals if grapevine.due(every)]
            if step == lost:
                raise InterruptedError
            self.optimizer.step()
            self.assertEqual([every for every in intervals if grapevine.due(every)], before)
            for every in before:
                due[every].append(step)
        grapevine.finish()
        return seen, *due.values()

    def test_outside_a_job_they_are_range_and_modulo(self):
        for count, start in ((12, 0), (12, 5), (12, 6), (12, 12), (12, 13), (0, 0)):
            with self.subTest(count=count, start=start), self.alone():
                steps = list(range(start, count))
                self.assertEqual(self.train(5, count=count, start=start), (steps, [n for n in steps if n % 5 == 0]))
                self.assertEqual(grapevine.status().progress, 1)

    def test_the_chief_gets_each_multiple_that_the_job_passes(self):
        with self.job(batches(0, 7, 12, 13, 23, 38), end(40)):
            self.assertEqual(self.train(10), ([0, 7, 10, 13, 20, 30], [0, 10, 20, 30]))

    def test_each_interval_gets_a_step_of_its_own(self):
        with self.job(batches(0, 13, 14, 15), end(40)):
            self.assertEqual(self.train(10, 12), ([0, 10, 12, 15], [0, 10], [0, 12]))

    def test_no_step_is_beyond_the_last_and_that_is_due_once(self):
        with self.job(batches(0, 39, 40, 40), end(41)):
            self.assertEqual(self.train(40, count=41), ([0, 39, 40, 40], [0, 40]))

    def test_the_last_steps_get_their_numbers_although_reports_lag(self):
        with self.job([{**each, "position": at} for at in (25, 36, 39) for each in batches(20)], end(40)):
            self.assertEqual(self.train(), ([20, 33, 39],))

    def test_only_the_last_step_gets_the_last_number_although_the_estimate_is_ahead(self):
        with self.job([{**each, "position": at} for at in (30, 31, 39) for each in batches(39)], end(40)):
            self.assertEqual(self.train(), ([38, 38, 39],))

    def test_steps_that_a_slow_worker_returns_at_the_end_get_the_jobs_number(self):
        with self.job([{**each, "position": 39} for each in batches(20)], batches(21, 22), end(40)):
            self.assertEqual(self.train(), ([39, 21, 22],))

    def test_the_step_stands_still_while_the_coordinator_is_away(self):
        away = [{**each, "leased": False, "position": 39} for each in batches(11, 11, 11)]
        with self.job(batches(0, 10, 11), away, batches(12, 20), end(40)):
            self.assertEqual(self.train(10), ([0, 10, 11, 11, 11, 11, 12, 20], [0, 10, 20]))

    def test_the_step_follows_the_job_back_to_a_checkpoint(self):
        with self.job(batches(0, 30, 11, 20), end(40)):
            grapevine.join(self.model, self.optimizer)
            seen = []
            for step in grapevine.steps(40):
                seen.append((step, grapevine.due(10)))
                if step == 30:
                    transfer = _job.current().transfer
                    transfer.load(transfer.save(with_weights=True).map)
            grapevine.finish()
        self.assertEqual(seen, [(0, True), (30, True), (11, False), (20, True)])

    def test_another_optimizer_causes_a_warning_unless_it_lasts_for_one_step_of_the_job(self):
        def make():
            return torch.optim.SGD(torch.nn.Linear(1, 1).parameters())

        for lasting, expected in ((make(), ["WeightsNotAveraged"]), (None, [])):
            with self.job(batches(0, 1, 2, 3), end(9)[:1]) as sidecar, warnings.catch_warnings():
                warnings.simplefilter("ignore")
                grapevine.join(self.model, self.optimizer)
                for _ in grapevine.steps(9):
                    for each in [lasting or make()] * 5 + [self.optimizer]:
                        each.step()
            self.assertEqual(sidecar.warnings, expected)

    def test_an_iteration_without_an_optimizer_step_is_reported_before_the_next_one(self):
        with self.job(batches(0, 1, 2), end(3)[:1]) as sidecar, mock.patch.object(sidecar, "send", wraps=sidecar.send):
            grapevine.join(self.model, self.optimizer)
            list(grapevine.steps(3))
            sent = [each.args[0] for each in sidecar.send.call_args_list]
        self.assertEqual([each["done"] for each in sent if each["kind"] == "next" and not each["wait"]], [0, 1, 1, 1])

    def test_nothing_is_due_on_other_workers(self):
        due = []
        with self.job(batches(0, 10, 25, chief=False), end(40, chief=False, finalizes=False), member=2):
            grapevine.join(self.model, self.optimizer)
            due += (grapevine.due(5) for _ in grapevine.steps(40))
            self.assertRaises(SystemExit, grapevine.finish)
        self.assertEqual(due, [False] * 3)

    def test_a_successor_repeats_only_what_the_lost_chief_had_not_finished(self):
        for lost, repeated in ((20, [20]), (21, [])):
            with self.subTest(lost):
                with self.job(batches(0, 10, *range(20, lost + 1))) as chief:
                    self.assertRaises(InterruptedError, self.train, 10, lost=lost)
                with self.job(batches(22, chief=False, state=chief.published[-1]), batches(24, 31), end(40), member=2):
                    self.assertEqual(self.train(10)[1], [*repeated, 30])

    def test_a_job_begins_at_the_start(self):
        for start, due in ((20, [20, 30]), (21, [30])):
            with self.subTest(start), self.job(batches(start, 33), end(40)) as sidecar:
                self.assertEqual(self.train(10, start=start), ([start, 30], due))
                self.assertEqual((sidecar.model["batches"], sidecar.model["batches_before"]), (40, start))

    def test_the_start_of_a_later_worker_does_not_count(self):
        with self.job(batches(7, 9), end(40)):
            self.assertEqual(self.train(start=30), ([7, 9],))
        with self.job(batches(5, 15), end(60)):
            loader = grapevine.loader(range(10))
            grapevine.join(self.model, self.optimizer)
            self.assertEqual([epoch for epoch in grapevine.epochs(6, start=4) for _ in loader], [0, 1])
            grapevine.finish()

    def test_in_the_loop_a_scheduler_steps_and_turn_is_an_error(self):
        for where in (self.alone, lambda: self.job(batches(0), end(1))):
            with where():
                scheduler = lr_scheduler.StepLR(self.optimizer, 1)
                grapevine.join(self.model, self.optimizer)
                for _ in grapevine.steps(1):
                    self.optimizer.step()
                    scheduler.step()
                    self.assertRaisesRegex(grapevine.Error, r"use due\(\)", grapevine.turn)
                grapevine.finish()
            self.assertEqual(scheduler.last_epoch, 1)

    def test_a_loop_that_stops_early_ends_the_job(self):
        with self.job(batches(0, 5, 9), end(40)):
            grapevine.join(self.model, self.optimizer)
            self.assertEqual(next(step for step in grapevine.steps(40) if step > 0), 5)
            grapevine.finish()

    def test_a_resumed_scheduler_ends_at_the_last_step(self):
        with self.job(batches(20, 29), end(40)):
            scheduler, seen = lr_scheduler.StepLR(self.optimizer, 1), []
            scheduler.last_epoch = 20
            grapevine.join(self.model, self.optimizer, scheduler)
            for _ in grapevine.steps(40, start=20):
                self.optimizer.step()
                scheduler.step()
                seen.append(scheduler.last_epoch)
            grapevine.finish()
        self.assertEqual([*seen, scheduler.last_epoch], [21, 30, 40])

    def test_epochs_begin_at_their_start(self):
        for where in (self.alone, lambda: self.job(batches(40, 55), end(60))):
            with where():
                scheduler, seen = lr_scheduler.StepLR(self.optimizer, 1), []
                scheduler.last_epoch = 4
                loader = grapevine.loader(range(10))
                grapevine.join(self.model, self.optimizer, scheduler)
                for epoch in grapevine.epochs(6, start=4):
                    seen.append((epoch, scheduler.last_epoch))
                    for _ in loader:
                        self.optimizer.step()
                    scheduler.step()
                grapevine.finish()
            self.assertEqual((seen, scheduler.last_epoch), ([(4, 4), (5, 5)], 6))

    def test_wrong_calls_are_errors_in_a_job_and_outside(self):
        for where in (self.alone, self.job):
            with where():
                self.assertRaisesRegex(TypeError, "count must be an integer, got 1000.0", grapevine.steps, 1e3)
                self.assertRaisesRegex(ValueError, "start must be at least 0, got -1", grapevine.steps, 5, -1)
                self.assertRaisesRegex(ValueError, "every must be at least 1, got 0", grapevine.due, 0)
                self.assertRaisesRegex(grapevine.Error, "inside a loop over", grapevine.due, 1)
                self.assertRaisesRegex(grapevine.Error, r"call grapevine.join\(", next, grapevine.steps(5))


if __name__ == "__main__":
    unittest.main()
