# labels: also_oldest
"""Tests that only the chief replaces a model that another worker has saved."""

import io
import os
import pathlib
import pickle
import shutil
import tempfile
import unittest
import warnings
from unittest import mock

import torch
from safetensors.torch import save_file

import grapevine
from fake_sidecar import SidecarTest, batches, end
from grapevine import _job
from grapevine._job.late_start import LateStart

MODEL = {"a": torch.ones(1)}


def by_another_worker(path, seconds=2**32):
    pathlib.Path(path).write_text("other")
    os.utime(path, (seconds, seconds))


def is_of_another(path):
    return pathlib.Path(path).read_bytes() == b"other"


def by_renaming(model, path):
    torch.save(model, "partial")
    os.replace("partial", path)


def by_copying(model, path):
    torch.save(model, "last.pt")
    shutil.copy(pathlib.Path("last.pt"), path)


SAVES = (lambda model, path: torch.save(model, path), lambda model, path: torch.save(model, f=path), save_file,
         by_renaming, by_copying)


class Test(SidecarTest):
    def train(self, *actions, chief=False):
        """One action follows each step."""
        model = torch.nn.Linear(1, 1)
        played = batches(*range(len(actions)), chief=chief), end(9, chief=chief, finalizes=False)
        with self.job(*played, member=1 if chief else 2) as sidecar, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            for step in grapevine.steps(9):
                actions[step]()
            self.assertRaises(SystemExit, grapevine.finish)
        self.assertEqual(sidecar.warnings, [])

    def test_only_the_chief_replaces_the_model_of_another_worker(self):
        for number, save in enumerate(SAVES):
            for chief in (False, True):
                with self.subTest(number, chief=chief):
                    path = pathlib.Path(f"{number}{chief}")
                    saves = lambda: save(MODEL, path)  # noqa: B023, E731
                    self.train(saves, lambda: by_another_worker(path), saves, chief=chief)  # noqa: B023
                    self.assertEqual((is_of_another(path), os.path.exists("partial")), (not chief, False))

    def test_a_worker_does_not_rename_the_file_that_another_one_is_saving(self):
        self.train(lambda: by_another_worker("partial"), lambda: by_renaming(MODEL, "model.pt"))
        self.assertEqual((os.listdir(), is_of_another("partial")), (["partial"], True))

    def test_it_replaces_its_own_models_and_those_of_an_earlier_run(self):
        for number, save in enumerate(SAVES[:2] + SAVES[3:]):
            by_another_worker(path := f"{number}.pt", seconds=1)
            self.train(lambda: save(1, path), lambda: save(2, path))  # noqa: B023
            self.assertEqual(torch.load(path), 2)
            pathlib.Path("last.pt").unlink(missing_ok=True)

    def test_it_saves_to_an_empty_file_and_to_a_cache(self):
        os.mkdir("cache")
        by_another_worker("cache/model.pt")
        with tempfile.NamedTemporaryFile(dir=".") as file, mock.patch.dict(os.environ, TORCH_HOME="cache"):
            os.utime(file.name, (2**32, 2**32))
            self.train(lambda: torch.save(1, file.name), lambda: torch.save(2, "cache/model.pt"))
            self.assertEqual((torch.load(file.name), torch.load("cache/model.pt")), (1, 2))

    def test_it_replaces_what_it_has_saved_before_its_first_batch_unless_another_worker_has(self):
        with mock.patch.object(_job, "_late_start", start := LateStart()):
            self.addCleanup(start.end)
            torch.save(0, "own.pt")
            by_renaming(0, "renamed.pt")
            torch.save(0, "common.pt")
            by_another_worker("common.pt")
            self.train(lambda: [torch.save(1, each) for each in os.listdir()])
        self.assertEqual((torch.load("own.pt"), torch.load("renamed.pt"), is_of_another("common.pt")), (1, 1, True))

    def test_a_variable_turns_it_off(self):
        with mock.patch.dict(os.environ, GRAPEVINE_KEEP_FILES="0"):
            self.train(lambda: by_another_worker("model.pt"), lambda: torch.save(1, "model.pt"))
        self.assertEqual(torch.load("model.pt"), 1)

    def test_it_saves_to_what_is_no_file(self):
        memory = io.BytesIO()
        self.train(lambda: torch.save(1, memory), lambda: torch.save(1, os.devnull))
        self.assertEqual(torch.load(io.BytesIO(memory.getvalue())), 1)

    def test_it_replaces_what_it_has_saved_as_the_chief(self):
        model = torch.nn.Linear(1, 1)
        with self.job(batches(0), batches(1, 2, chief=False), end(9, chief=False)[:1]):
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            for step in grapevine.steps(9):
                torch.save(step, "own.pt")
        self.assertEqual(torch.load("own.pt"), 2)

    def test_all_saves_are_real_after_finish(self):
        model = torch.nn.Linear(1, 1)
        with self.job(batches(0, chief=False), end(9, chief=False), member=2):
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            for _ in grapevine.steps(9):
                by_another_worker("model.pt")
            grapevine.finish()
            torch.save(7, "model.pt")
        self.assertEqual(torch.load("model.pt"), 7)

    def test_the_function_can_be_sent_to_another_process(self):
        self.train(lambda: self.assertIs(pickle.loads(pickle.dumps(torch.save)), torch.save))
        self.assertIs(torch.save, torch.serialization.save)


if __name__ == "__main__":
    unittest.main()
