"""Tests when a loop over epochs sees the job's last step."""

import types
import unittest

from grapevine._data.plan import Draw, Plan
from grapevine._job.clock import Clock, Steps

PLAN = Plan(samples=36, batch_size=8, batches=5)  # the last batch of an epoch is short


class LastStepTest(unittest.TestCase):
    def setUp(self):
        self.done = 0  # according to the coordinator's last message
        self.batches = types.SimpleNamespace(plan=PLAN, last=None, place=None, most_done=10**6,
                                             done_by_job=lambda: self.done)

    def step_on(self, clock, number, alone=True, leased=True):
        """Makes a step on the job's batch of this number, from 0, and returns the step that the script sees."""
        epoch, batch = divmod(number, PLAN.batches)
        self.batches.last = Draw(epoch, batch * PLAN.batch_size, leased, [])
        clock.follow(1, alone)
        return clock.step

    def train(self, steps, lag, alone=True, loads=0):
        clock, seen = Clock(self.batches, steps, 0), []
        clock.loads = loads
        for step in range(1, steps.total + 1):
            self.done = max(steps.batches_for(step) - lag, 0)
            seen.append(self.step_on(clock, steps.batches_for(step) - 1, alone))
        return seen

    def test_the_only_worker_sees_every_step_however_late_the_coordinator_answers(self):
        for steps in (Steps(5, 1, 10), Steps(5, 1, 7), Steps(5, 2, 6), Steps(5, 2, 4)):
            for lag in (0, 1, 100):
                for loads in (0, 1):
                    with self.subTest(steps=steps, lag=lag, loads=loads):
                        self.assertEqual(self.train(steps, lag, loads=loads), list(range(1, steps.total + 1)))

    def test_one_of_several_workers_does_not_see_the_last_step(self):
        self.assertEqual(self.train(Steps(5, 1, 10), 0, alone=False)[-2:], [9, 9])

    def test_a_batch_that_the_job_has_not_assigned_is_not_the_last(self):
        clock = Clock(self.batches, Steps(5, 1, 10), 0)
        seen = [self.step_on(clock, number, leased=number < 9) for number in range(10)]
        self.assertEqual(seen[-2:], [9, 9])

    def test_more_steps_than_the_script_has_declared_do_not_reach_the_last_step_early(self):
        clock = Clock(self.batches, Steps(5, 2, 6), 0)
        self.assertEqual(max(self.step_on(clock, number) for number in range(9)), 5)

    def test_the_batches_of_a_worker_that_has_left_may_follow_the_last_batch(self):
        clock, seen, self.done = Clock(self.batches, Steps(5, 1, 10), 4), [], 4
        for number in (7, 8, 9, 4, 5, 6):
            self.done += 1
            seen.append(self.step_on(clock, number))
        self.assertEqual(seen[-4:], [9, 9, 9, 10])

    def test_the_last_batch_does_not_end_a_job_that_has_gone_back_since_it_was_drawn(self):
        clock = Clock(self.batches, Steps(5, 1, 10), 0)
        for number in range(9):
            self.step_on(clock, number)
        self.done, clock.loads = 4, 1
        clock.rewind()
        self.assertEqual(self.step_on(clock, 9), 4)


if __name__ == "__main__":
    unittest.main()
