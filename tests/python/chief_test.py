"""Tests the job's step and the chief without a framework, against a fake sidecar."""

import contextlib
import unittest

import torch

from fake_sidecar import STOPPED, SidecarTest, batches, end
from grapevine._job.chief import Chief
from grapevine._job.clock import Steps, last_multiple
from grapevine._trainers.loop import Loop
from grapevine._types import Options


class Test(SidecarTest):
    def train(self, intervals=(), steps=Steps(20, 1, 40), start=0, after_step=lambda: None,  # noqa: B008
              stopped=False):
        """The smallest framework. Returns the steps that it has seen, and for each interval those at which it acted."""
        model = torch.nn.Linear(1, 1)
        optimizer = torch.optim.SGD(model.parameters())
        loader = torch.utils.data.DataLoader(range(steps.batches))
        loop = Loop([model], [optimizer], [], loader, 1, steps, start, Options(), {})
        loop.begin_epoch()
        chief = Chief(loop.worker.connection, loop)
        chief.update()
        seen, acted = [], {every: [] for every in intervals}
        while not loop.over:
            loop.begin_epoch()
            for own, _ in enumerate(loader, 1):
                if own % steps.accumulated:
                    continue
                optimizer.step()
                loop.advance(1, loop.ends_epoch())
                if loop.over:
                    loop.worker.ending.final_average()
                seen.append(step := chief.advance(last_multiple(loop.step, every) for every in intervals))
                for every in intervals:
                    if chief.due(last_multiple(step, every)):
                        acted[every].append(step)
                        chief.note_change()
                after_step()
        with self.assertRaises(KeyboardInterrupt) if stopped else contextlib.nullcontext():
            loop.worker.ending.submit(lambda: None)
        self.ended = True
        return seen, *acted.values()

    def test_the_step_counts_the_batches_of_all_workers(self):
        with self.job(batches(0, 3, 9, 22, 30), end(40)):
            self.assertEqual(self.train(), ([3, 9, 20, 30, 40],))

    def test_the_step_counts_own_steps_at_once_and_never_decreases(self):
        with self.job(batches(0, 0, 0, 9, 4, 4), end(40)):
            self.assertEqual(self.train(), ([1, 2, 9, 10, 11, 40],))

    def test_only_the_last_batch_of_a_worker_ends_its_epoch(self):
        with self.job(batches(0, 18, 18, 18, 20, 39, 39), end(40)):
            self.assertEqual(self.train(), ([18, 19, 19, 20, 39, 39, 40],))

    def test_accumulated_batches_are_one_step(self):
        with self.job(batches(0, 1, 6, 7, 20, 21), end(26)) as sidecar:
            self.assertEqual(self.train(steps=Steps(20, 2, 13)), ([3, 10, 13],))
        self.assertEqual((sidecar.model["batches"], sidecar.model["data_epochs"]), (26, 2))

    def test_a_job_that_is_stopped_ends_at_the_step_that_it_has_reached(self):
        with self.job(batches(0, 3), end(7)):
            self.assertEqual(self.train(stopped=True), ([3, 7],))

    def test_the_chief_acts_once_for_each_multiple_that_the_job_passes(self):
        with self.job(batches(0, 4, 7, 9, 12, 17, 21, 26, 31, 36), end(40)):
            seen, acted = self.train([5])
        self.assertEqual(seen, [4, 5, 9, 10, 15, 20, 25, 30, 35, 40])
        self.assertEqual(acted, [5, 10, 15, 20, 25, 30, 35, 40])

    def test_multiples_that_pass_within_one_step_of_the_chief_become_the_last_one(self):
        with self.job(batches(0, 17), end(40)):
            self.assertEqual(self.train([5])[1], [15, 40])

    def test_one_interval_does_not_hide_another(self):
        with self.job(batches(0, 13, 14), end(40)):
            self.assertEqual(self.train([10, 12])[1:], ([10, 40], [12, 40]))

    def test_other_workers_neither_act_nor_publish(self):
        with self.job(batches(0, 7, 12, chief=False), end(40, chief=False, finalizes=False), member=2) as sidecar:
            with self.assertRaises(SystemExit) as stop:
                self.train([5])
        self.assertEqual((stop.exception.code, sidecar.published), (0, []))

    def test_the_chief_publishes_a_step_only_after_it_has_acted(self):
        with self.job(batches(0, 7, 8, 12), end(40)) as sidecar:
            known = []
            self.train([5], after_step=lambda: known.append(20 * sidecar.published[-1]["epochs"]))
        self.assertEqual(known, [0, 5, 5, 10])

    def take_over(self, state):
        with self.job(batches(0, 7, 12, chief=False, state=state), batches(13, 14, 16), end(40), member=2):
            return self.train([5])[1]

    def test_a_successor_makes_up_for_what_a_lost_chief_had_not_finished(self):
        self.assertEqual(self.take_over({"epochs": 5 / 20}), [10, 15, 40])

    def test_a_successor_does_not_repeat_what_was_finished(self):
        self.assertEqual(self.take_over({"epochs": 10 / 20}), [15, 40])
        self.assertEqual(self.take_over({"epochs": 15 / 20}), [40])  # its estimate was ahead

    def test_the_worker_with_the_final_model_acts_even_if_a_lost_one_has(self):
        with self.job(batches(0, chief=False, state={"epochs": 2}), end(40, chief=False), member=2):
            self.assertEqual(self.train([5])[1], [40])

    def test_a_chief_stops_when_the_coordinator_names_another(self):
        with self.job(batches(0, 6), batches(11, 16, chief=False), end(40)):
            self.assertEqual(self.train([5])[1], [5, 40])

    def test_a_later_worker_gives_the_first_one_five_seconds(self):
        def one_second():
            self.clock.return_value += 1

        with self.job(batches(0, 4, 6, 7, 8, 9, 9, 11), end(40), member=2) as sidecar:
            counts = []
            _, acted = self.train([7], after_step=lambda: (one_second(), counts.append(len(sidecar.published))))
        self.assertEqual((counts[:6], acted), ([0, 0, 0, 0, 0, 1], [7, 40]))

    def test_a_job_that_resumes_does_not_repeat_the_last_multiple(self):
        with self.job(batches(12, 13, 16), end(40)):
            self.assertEqual(self.train([5])[1], [15, 40])

    def test_a_worker_that_is_removed_while_it_evaluates_does_not_run_the_rest_of_its_script(self):
        """The job has asked another worker, as it does if this one was silent for too long."""
        self.ended = False
        with self.job(batches(0), end(40)[:-1], [STOPPED]), self.assertRaisesRegex(SystemExit, "removed this worker"):
            self.train()
        self.assertFalse(self.ended)


if __name__ == "__main__":
    unittest.main()
