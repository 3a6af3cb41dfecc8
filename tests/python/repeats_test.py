"""Tests which calls a hook gets that fails when it is repeated."""

import statistics
import unittest
from unittest import mock

from grapevine._trainers.repeats import Repeats


class Stop(RuntimeError):
    pass


class Test(unittest.TestCase):
    def setUp(self):
        self.repeats, self.seen = Repeats(warn := mock.Mock()), []
        self.warn = warn

    def batch(self, steps, hook, name="on_step_end"):
        self.repeats.note_batch()
        for step in steps:
            self.repeats.call(self, name, lambda step=step: (hook(), self.seen.append(step)), own=step == steps[-1])

    def test_a_hook_that_uses_up_a_value_then_gets_the_last_step_of_each_batch(self):
        for steps in ([1], [2, 3, 4], [5, 6, 7], [8]):
            self.batch(steps, [0].pop)
        self.assertEqual((self.seen, self.warn.call_count), ([1, 2, 7, 8], 1))
        self.batch([9, 10], lambda: None, "on_optimizer_step")
        self.assertEqual(self.seen[4:], [9, 10])

    def test_so_does_one_that_takes_the_mean_of_a_list_and_clears_it(self):
        losses = [1.0]
        self.batch([1, 2], lambda: (statistics.mean(losses), losses.clear()))
        self.assertEqual((self.seen, self.warn.call_count), ([1], 1))

    def test_the_error_of_a_first_call_and_the_scripts_own_errors_are_raised(self):
        self.assertRaises(IndexError, self.batch, [1, 2], [].pop)
        for error in (Stop, OSError, AssertionError):
            self.assertRaises(error, self.batch, [1, 2], mock.Mock(side_effect=[None, error]))
        self.warn.assert_not_called()


if __name__ == "__main__":
    unittest.main()
