"""Tests what SIGTERM does to a script, against a fake sidecar."""

import os
import pathlib
import signal
import unittest
from unittest import mock

import torch

import grapevine
from fake_sidecar import SidecarTest, batches, end


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.stop_file = pathlib.Path("stop").absolute()
        self.stop_file.touch()
        variables = mock.patch.dict(os.environ, GRAPEVINE_STOP_FILE=str(self.stop_file))
        variables.start()
        self.addCleanup(variables.stop)

    def train(self):
        model = torch.nn.Linear(1, 1)
        optimizer = torch.optim.SGD(model.parameters())
        grapevine.join(model, optimizer)
        for _ in grapevine.steps(40):
            signal.raise_signal(signal.SIGTERM)
            optimizer.step()
        grapevine.finish()

    def assert_leaves(self):
        with self.job(batches(0)) as sidecar, self.assertRaises(SystemExit):
            self.train()
        self.assertIsNotNone(sidecar.left)

    def test_the_worker_leaves_if_only_it_gets_the_signal(self):
        self.assert_leaves()

    def test_the_worker_leaves_if_the_run_is_gone(self):
        self.stop_file.unlink()
        self.assert_leaves()

    def test_the_worker_stays_to_the_end_if_the_run_gets_the_signal_a_moment_later(self):
        with self.job(batches(0), end(1)) as sidecar, mock.patch("grapevine._job.ending.time") as clock:
            clock.monotonic.return_value = 0
            clock.sleep.side_effect = lambda _: self.stop_file.write_text(".")
            self.train()
        self.assertIsNone(sidecar.left)
        self.assertIsNotNone(sidecar.result)


if __name__ == "__main__":
    unittest.main()
