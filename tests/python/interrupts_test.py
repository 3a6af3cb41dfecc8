# labels: also_oldest
"""Tests how a hand-written loop ends before the end of its job, against a fake sidecar."""

import pathlib
import subprocess
import sys
import unittest
from unittest import mock

import torch

import grapevine
from fake_sidecar import SidecarTest, batches, end

STOPPED_SCRIPT = """import atexit, interrupts_test
from grapevine._sidecar.process import last_error
atexit.register(lambda: print("error:", last_error()))
test = interrupts_test.Test()
with test.job(interrupts_test.batches(0), interrupts_test.end(20)):
    test.train()
    interrupts_test.grapevine.finish()
    print("published")
"""


class Test(SidecarTest):
    def train(self, after_pass=lambda: None):
        """Five epochs of ten batches. Each step adds 1 to the weight."""
        self.model = torch.nn.Linear(1, 1, bias=False)
        torch.nn.init.zeros_(self.model.weight)
        optimizer, loader = torch.optim.SGD(self.model.parameters(), lr=1), grapevine.loader(range(10))
        grapevine.join(self.model, optimizer)
        for _ in grapevine.epochs(5):
            for _ in loader:
                self.model.weight.grad = -torch.ones(1, 1)
                optimizer.step()
            if after_pass():
                break

    def load(self):
        self.model.load_state_dict({"weight": torch.full((1, 1), 99)})

    def test_finish_raises_once_a_stopped_job_has_its_result_and_checkpoint(self):
        with self.job(batches(0, 1), end(49)) as sidecar:
            self.train()
            self.assertRaises(KeyboardInterrupt, grapevine.finish, lambda: 0.5)
        self.assertEqual(sidecar.result, {"accuracy": 0.5})

    def test_it_returns_if_a_script_has_stopped_the_job(self):
        over, *rest = end(50)
        with self.job(batches(0, 1), [{**over, "stopped_at": 2}], rest):
            self.train()
            grapevine.finish()

    def test_a_script_that_does_not_catch_the_interrupt_exits_without_an_error(self):
        ended = subprocess.run([sys.executable, "-B", "-c", STOPPED_SCRIPT], cwd=pathlib.Path(__file__).parent,
                               capture_output=True, text=True)
        self.assertEqual((ended.returncode, ended.stdout), (130, "error: \n"), ended.stderr)
        self.assertNotIn("Traceback", ended.stderr)

    def test_weights_that_it_loads_are_neither_in_the_average_nor_in_the_checkpoint_of_a_stopped_job(self):
        def evaluate():
            evaluated.append(self.model.weight.item())
            if place == "evaluate":
                self.load()

        def after_pass():
            if place == "before the turn":
                self.load()
            if "turn" in place and grapevine.turn() and place == "turn":
                self.load()

        for place in ("before the turn", "turn", "after the loop", "evaluate"):
            evaluated = []
            with self.subTest(place), self.job(batches(0, 1), end(5)) as sidecar:
                self.train(after_pass)
                if place == "after the loop":
                    self.load()
                self.assertRaises(KeyboardInterrupt, grapevine.finish, evaluate)
                self.assertEqual((evaluated, self.model.weight.item(), sidecar.warnings), ([2], 2, []))

    def test_nor_are_they_if_it_was_stopping_early_at_that_time(self):
        with self.job(batches(0, 10), end(11)):
            self.train(lambda: True)
            self.load()
            self.assertRaises(KeyboardInterrupt, grapevine.finish)
        self.assertEqual(self.model.weight.item(), 1)

    def test_an_exception_in_the_loop_does_not_count_the_remaining_batches_as_done(self):
        for raised, expected in ((MemoryError, grapevine.Error), (SystemExit, SystemExit)):
            with self.subTest(raised), self.job(batches(0, 10)), self.assertRaises(expected):
                try:
                    self.train(mock.Mock(side_effect=raised))
                finally:
                    grapevine.finish()

    def test_a_loop_in_the_handler_of_an_earlier_exception_may_stop_early(self):
        with self.job(batches(0, 10), end(50)):
            try:
                raise MemoryError
            except MemoryError:
                self.train(lambda: True)
                grapevine.finish()


if __name__ == "__main__":
    unittest.main()
