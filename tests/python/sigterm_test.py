# labels: also_oldest
"""Tests what SIGTERM and an exception do to a script, against a fake sidecar."""

import multiprocessing
import os
import pathlib
import signal
import threading
import unittest
from unittest import mock

import torch

import grapevine
from fake_sidecar import SidecarTest, batches, end


class Signalled(torch.utils.data.Dataset):
    """Its process gets a SIGTERM that is not from the script."""

    offset = 0

    def __len__(self):
        return 2

    def __getitem__(self, index):
        os.kill(os.getpid(), signal.SIGTERM)
        return self.offset + index


def set_offset(_):
    torch.utils.data.get_worker_info().dataset.offset = 10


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
        self.assertTrue(sidecar.left["can_save"])

    def weight_in_last_state(self, body, error):
        """Of a script that makes a step of -1 in `body`, and then gets that error."""
        model = torch.nn.Linear(1, 1, bias=False)
        torch.nn.init.zeros_(model.weight)
        optimizer = torch.optim.SGD(model.parameters(), lr=1)
        with self.job(batches(0)) as sidecar:
            sidecar.after_leaving = [{"kind": "state", "whole": True}]
            with self.assertRaises(error):
                grapevine.join(model, optimizer)
                for _ in grapevine.steps(40):
                    model.weight.sum().backward()
                    body(optimizer)
            self.when_exiting.call_args.args[0]()
        (_, tensors), = sidecar.supplied
        return tensors["weight"].item()

    def test_the_worker_ends_its_step_and_then_supplies_its_state(self):
        def body(optimizer):
            signal.raise_signal(signal.SIGTERM)
            optimizer.step()

        self.assertEqual(self.weight_in_last_state(body, SystemExit), -1)

    def test_a_step_that_does_not_end_is_interrupted_and_can_restore_its_weights(self):
        def body(optimizer):
            optimizer.step()
            weight, = optimizer.param_groups[0]["params"]
            weight.data += 100  # as an evaluation with a moving average does
            try:
                signal.raise_signal(signal.SIGTERM)
                threading.Event().wait()
            finally:
                weight.data -= 100

        with mock.patch("grapevine._job.leaving._STEP_SECONDS", 0.01):
            self.assertEqual(self.weight_in_last_state(body, SystemExit), -1)

    def test_a_script_supplies_its_state_after_an_exception(self):
        self.assertEqual(self.weight_in_last_state(lambda optimizer: (optimizer.step(), 1 / 0), ZeroDivisionError), -1)

    def test_it_does_so_although_a_loaders_process_is_killed_meanwhile(self):
        def on_child(*_):
            raise RuntimeError("DataLoader worker is killed")

        def body(optimizer):
            optimizer.step()
            optimizer.register_state_dict_pre_hook(lambda _: signal.raise_signal(signal.SIGCHLD))
            self.addCleanup(signal.signal, signal.SIGCHLD, signal.signal(signal.SIGCHLD, on_child))
            raise InterruptedError

        self.assertEqual(self.weight_in_last_state(body, InterruptedError), -1)

    def test_the_batch_in_which_it_has_failed_is_not_done(self):
        model = torch.nn.Linear(1, 1)
        with self.job(batches(0)) as sidecar:
            loader = grapevine.loader(range(10))
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            with self.assertRaises(ZeroDivisionError):
                [1 / 0 for _ in grapevine.epochs(1) for _ in loader]
            self.when_exiting.call_args.args[0]()
        self.assertEqual((sidecar.left["kind"], sidecar.left["done"]), ("ending", 0))

    def test_a_script_whose_own_handler_ends_its_loop_leaves_and_does_not_end_the_job(self):
        model, signals = torch.nn.Linear(1, 1), []
        with self.job(batches(0, 1, 2)) as sidecar, self.assertRaises(SystemExit):
            grapevine.join(model, optimizer := torch.optim.SGD(model.parameters()))
            signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
            for step in grapevine.steps(40):
                optimizer.step()
                if step == 2:
                    signal.raise_signal(signal.SIGTERM)
                if signals:
                    break
            grapevine.finish()
        self.assertEqual((signals, sidecar.left["can_save"], sidecar.result), ([signal.SIGTERM], True, None))

    def test_the_worker_leaves_if_only_it_gets_the_signal(self):
        self.assert_leaves()

    def test_the_worker_leaves_if_the_run_is_gone(self):
        self.stop_file.unlink()
        self.assert_leaves()

    def test_the_worker_stays_to_the_end_if_the_run_gets_the_signal_a_moment_later(self):
        with self.job(batches(0), end(1)) as sidecar, mock.patch("grapevine._job.leaving.time") as clock:
            clock.monotonic.return_value = 0
            clock.sleep.side_effect = lambda _: self.stop_file.write_text(".")
            self.assertRaises(KeyboardInterrupt, self.train)
        self.assertIsNone(sidecar.left)
        self.assertIsNotNone(sidecar.result)

    def test_the_processes_of_a_validation_loader_survive_a_signal_that_is_not_the_scripts(self):
        multiprocessing.set_forkserver_preload(["grapevine"])  # as the wheel's grapevine.pth does
        validation = torch.utils.data.DataLoader(Signalled(), num_workers=1, worker_init_fn=set_offset)
        with self.job(batches(0), end(40)):
            model = torch.nn.Linear(1, 1)
            optimizer = torch.optim.SGD(model.parameters())
            grapevine.join(model, optimizer)
            self.assertEqual([int(each) for each in validation], [10, 11])
            self.assertIs(validation.worker_init_fn, set_offset)
            for _ in grapevine.steps(40):
                optimizer.step()
            grapevine.finish()


if __name__ == "__main__":
    unittest.main()
