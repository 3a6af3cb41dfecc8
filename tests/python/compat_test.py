# labels: also_oldest
"""Tests the check of other libraries' private names, and that patches end with the job."""

import contextlib
import gc
import importlib.util
import io
import pathlib
import re
import sys
import unittest
import weakref
from unittest import mock

import torch
from packaging.version import Version
from torch.utils.data import DataLoader

from grapevine import Unsupported, _compat
from grapevine._compat import after_import, patch, subclass, undo_patches, wrappers
from grapevine._compat.torch import TORCH
from grapevine._data.loader import lease_in_place, plan_of
from grapevine._job.worker import Worker
from grapevine._standalone import Standalone
from grapevine._types import Options

ROOT = pathlib.Path(__file__).parents[2]


def worker():
    with mock.patch("grapevine._sidecar.group.Sidecar"), mock.patch("signal.signal"):
        return Worker()


def join(calls):
    model = torch.nn.Linear(1, 1)
    calls.join([model], [torch.optim.SGD(model.parameters(), lr=1)], [], Options())


class CheckTest(unittest.TestCase):
    def setUp(self):
        _compat._warned.clear()

    def test_a_removed_name_is_an_error_with_both_versions(self):
        module = torch.nn.modules.batchnorm
        message = (rf"torch {re.escape(torch.__version__)} has no nn.modules.batchnorm._NormBase.*"
                   rf"\({TORCH.oldest} to {TORCH.newest}\)")
        join(Standalone())  # imports what an optimizer needs
        with mock.patch.dict(vars(module)):
            del module._NormBase
            with self.assertRaisesRegex(Unsupported, message):
                join(worker())
            join(Standalone())

    def test_an_older_version_is_logged(self):
        with mock.patch.object(torch, "__version__", "2.3.1"), contextlib.redirect_stderr(io.StringIO()) as log:
            TORCH.check([])
        self.assertIn("2.3.1 is installed", log.getvalue())

    def test_an_action_follows_the_import_even_if_a_library_has_looked_for_the_module(self):
        called = []
        after_import("tabnanny", lambda: called.append("tabnanny" in sys.modules))
        importlib.util.find_spec("tabnanny")
        self.assertEqual(called, [])
        importlib.reload(importlib.import_module("tabnanny"))
        self.assertEqual(called, [True])

    def test_modules_and_attributes_of_instances_are_checked(self):
        TORCH.check(["utils.data:DataLoader._dataset_kind", ":zeros"])
        for name in ("utils.data:DataLoader._renamed", "utils._gone:DataLoader", "utils.data:_Gone.dataset"):
            with self.subTest(name), self.assertRaisesRegex(Unsupported, name.replace(":", ".")):
                TORCH.check([name])

    def test_a_newer_minor_version_is_one_line_in_the_log(self):
        library = TORCH._replace(oldest="2.4", newest="2.9")
        for version, count in (("2.4.1", 0), ("2.9.7+cpu", 0), ("2.10.0a0", 1), ("3.0", 0)):
            with mock.patch.object(torch, "__version__", version), contextlib.redirect_stderr(io.StringIO()) as log:
                library.check([])
            self.assertEqual(log.getvalue().splitlines(),
                             count * [f"grapevine is tested with torch 2.4 to 2.9, but {version} is installed"])

    def test_the_bounds_agree_with_the_extras_and_the_tested_versions(self):
        extras, tools = (ROOT / "pyproject.toml").read_text(), (ROOT / "tests/tools/tools.sh").read_text()
        sources = "".join(path.read_text() for path in (ROOT / "python/grapevine/_compat").glob("*.py"))
        libraries = re.findall(r'Library\("(\w+)[\w.]*", "([\d.]+)", "([\d.]+)"\)', sources)
        self.assertLessEqual({"torch", "accelerate", "lightning"}, {name for name, _, _ in libraries})
        for name, oldest, newest in libraries:
            with self.subTest(name):
                tested = sorted(re.findall(rf"[ (]{name}==(\d+\.\d+)", tools), key=Version)
                self.assertEqual((tested[0], tested[-1]), (oldest, newest))
                self.assertIn(f'"{name} >= {oldest}, < {int(newest.split(".")[0]) + 1}"', extras)

    @unittest.skipUnless(importlib.util.find_spec("accelerate"), "needs the frameworks")
    def test_a_library_is_checked_if_the_script_has_imported_it(self):
        importlib.import_module("accelerate")
        wrappers.check()
        with mock.patch("accelerate.state.PartialState", type("PartialState", (), {})), \
                self.assertRaisesRegex(Unsupported, r"accelerate 1\.\S+ has no state.PartialState._shared_state"):
            wrappers.check()


class PatchTest(unittest.TestCase):
    def test_patches_are_undone(self):
        class Base:
            inherited = own = 1

        class Derived(Base):
            own = 2

        instance = Derived()
        for value in (3, 4):
            patch(Derived, "own", value)
            patch(Derived, "inherited", value)
            patch(instance, "added", value)
            patch(instance, "__class__", subclass(type(instance), extra=value))
        self.assertEqual((instance.own, instance.inherited, instance.added, instance.extra), (4, 4, 4, 4))
        self.assertEqual(type(instance).__name__, "Derived")
        undo_patches()
        self.assertEqual((type(instance), vars(instance), Derived.own), (Derived, {}, 2))
        self.assertNotIn("inherited", vars(Derived))

    def test_a_patch_keeps_no_loader_alive(self):
        loader = DataLoader(torch.ones(4))
        patch(loader, "batch_sampler", None)
        dataset = weakref.ref(loader.dataset)
        del loader
        gc.collect()
        self.assertIsNone(dataset())

    def test_a_loader_of_the_script_is_restored_when_the_job_ends(self):
        job, loader = worker(), DataLoader(range(4), 2, num_workers=1)
        before = dict(vars(loader))
        job.batches.set_plan(plan_of(loader, 2, 2))
        lease_in_place(job.batches, loader)
        self.assertIsNot(type(loader), DataLoader)
        job.replica._sync = mock.Mock(**{"buffer.slots": []})
        job.connection.group._sidecar.read.return_value = {"kind": "saved"}
        job.ending.submit(lambda: None)
        self.assertEqual((type(loader), vars(loader)), (DataLoader, before))

    def test_nothing_of_the_script_is_changed_outside_a_job(self):
        loader = DataLoader(range(4), 2)
        before = dict(vars(loader))
        self.assertEqual(len(list(Standalone().share(loader, 5, False))), 5)
        self.assertEqual((type(loader), vars(loader), _compat._originals), (DataLoader, before, {}))


if __name__ == "__main__":
    unittest.main()
