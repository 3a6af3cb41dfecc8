"""Tests the timing of steps on the CPU and on pretended GPUs."""

import unittest
from unittest import mock

import torch

import pretended_gpu
from grapevine._weights.step_timer import StepTimer
from pretended_gpu import compute

GPUS = [torch.device("cuda", 0), torch.device("cuda", 1)]


def setUpModule():
    pretended_gpu.install()


class CpuTest(unittest.TestCase):
    def setUp(self):
        self.clock = self.enterContext(mock.patch("grapevine._weights.step_timer.time")).perf_counter
        self.clock.return_value = 0
        self.timer = StepTimer()

    def work(self, seconds):
        self.clock.return_value += seconds

    def step(self, seconds, steps=1):
        """Returns the time of a step as it is known during the hand-over."""
        self.work(seconds)
        with self.timer.pause(steps):
            self.work(100)
            return self.timer.seconds

    def test_the_first_step_the_longest_and_pauses_do_not_count(self):
        with self.timer.pause():
            self.work(100)
        self.assertEqual([self.step(each) for each in (50, 2, 30, 4)], [0, 2, 2, 3])

    def test_only_recent_steps_count(self):
        for seconds in 5 * [9] + 15 * [1]:
            self.step(seconds)
        self.assertEqual(self.timer.seconds, 1)

    def test_steps_with_one_pause_share_their_time(self):
        self.step(1)
        self.assertEqual(self.step(6, steps=3), 2)

    def test_a_pause_may_be_within_a_step_or_another_pause(self):
        self.step(1)
        self.work(2)
        with self.timer.pause():
            self.work(100)
            with self.timer.pause():
                self.work(100)
            self.work(100)
        self.assertEqual(self.step(3), 5)


class GpuTest(unittest.TestCase):
    def setUp(self):
        self.machine = pretended_gpu.machine = pretended_gpu.Machine()
        self.machine.polls_wait = False
        self.timer = StepTimer(GPUS)

    def step(self, *seconds):
        """Of each GPU."""
        for gpu, each in zip(GPUS, seconds, strict=True):
            with torch.cuda.device(gpu):
                compute(each)
        with self.timer.pause(1):
            compute(100)

    def test_steps_count_when_the_gpus_have_run_them_and_the_slowest_gpu_counts(self):
        for _ in range(3):
            self.step(2, 5)
        self.assertEqual((self.timer.seconds, self.machine.waits), (0, {}))
        self.machine.wait_until(1000)
        self.step(2, 5)
        self.assertEqual(self.timer.seconds, 5)

    def test_the_time_in_which_a_gpu_waits_for_its_host_counts(self):
        for _ in range(3):
            self.machine.wait_until(torch.cuda.current_stream().time + 3)
            with self.timer.pause(1):
                pass
        self.assertEqual(self.timer.seconds, 3)

    def test_it_waits_for_all_gpus_but_not_for_a_pause_within_this_step(self):
        self.step(2, 500)
        compute(1000)
        with self.timer.pause():
            pass
        self.timer.wait_for_previous_step()
        self.assertEqual((self.machine.time, self.machine.waits), (500, {"sleeping": 2}))

    def test_a_capture_has_no_events_and_no_waits(self):
        for _ in range(2):
            self.step(1, 1)
        with torch.cuda.graph(torch.cuda.CUDAGraph()), mock.patch.object(torch.cuda, "Event") as event:
            self.timer.wait_for_previous_step()
            with self.timer.pause(1):
                self.assertEqual(self.timer.seconds, 0)
        event.assert_not_called()


if __name__ == "__main__":
    unittest.main()
