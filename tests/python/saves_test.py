"""Tests the warning for files that several workers save."""

import io
import os
import pathlib
import pickle
import unittest
import warnings

import torch
from safetensors.torch import save_file

import grapevine
from fake_sidecar import SidecarTest, batches, end


def by_another_worker(path, seconds=2**32):
    pathlib.Path(path).write_text("weights")
    os.utime(path, (seconds, seconds))


class Test(SidecarTest):
    def warnings_of(self, *actions, chief=False):
        """One action follows each step."""
        model = torch.nn.Linear(1, 1)
        played = batches(*range(len(actions)), chief=chief), end(9, chief=chief, finalizes=False)
        with self.job(*played, member=1 if chief else 2) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            for step in grapevine.steps(9):
                actions[step]()
            self.assertRaises(SystemExit, grapevine.finish)
        return sidecar.warnings

    def test_two_workers_that_save_one_file_cause_one_warning_whichever_comes_first(self):
        saves = lambda tensors, path: torch.save(tensors, path), lambda tensors, path: torch.save(tensors, f=path)
        for number, save in enumerate((*saves, save_file)):
            for order in (1, -1):
                with self.subTest(number, order=order):
                    path = pathlib.Path(f"{number}{order}")
                    both = [lambda: save({"a": torch.ones(1)}, path), lambda: by_another_worker(path)]  # noqa: B023
                    self.assertEqual(self.warnings_of(*both[::order]), ["FilesOverwritten"])
                    self.assertEqual(self.warnings_of(*2 * both[::order]), ["FilesOverwritten"])

    def test_a_worker_may_overwrite_and_delete_its_own_files_and_those_of_an_earlier_run(self):
        by_another_worker("own.pt", seconds=1)
        self.assertEqual(self.warnings_of(*2 * [lambda: torch.save(1, "own.pt")], lambda: os.remove("own.pt"),
                                          lambda: torch.save(1, io.BytesIO()), lambda: torch.save(1, os.devnull)), [])

    def test_it_may_do_so_after_it_was_the_chief(self):
        model = torch.nn.Linear(1, 1)
        with self.job(batches(0), batches(1, 2, chief=False), end(9, chief=False)[:1]) as sidecar:
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            for _ in grapevine.steps(9):
                torch.save(1, "own.pt")
        self.assertEqual(sidecar.warnings, [])

    def test_the_function_can_be_sent_to_another_process(self):
        self.warnings_of(lambda: self.assertIs(pickle.loads(pickle.dumps(torch.save)), torch.save))
        self.assertEqual(torch.save.__module__, "torch.serialization")

    def test_the_chief_may_overwrite_the_files_of_an_earlier_one(self):
        self.assertEqual(self.warnings_of(lambda: by_another_worker("last.pt"), lambda: torch.save(7, "last.pt"),
                                          chief=True), [])
        self.assertEqual(torch.load("last.pt"), 7)


if __name__ == "__main__":
    unittest.main()
