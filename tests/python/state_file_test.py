# labels: also_oldest
"""Tests where a large state is kept, and that its tensors are copied in pieces."""

import contextlib
import errno
import io
import os
import pathlib
import shutil
import stat
import tempfile
import types
import unittest
from unittest import mock

import torch

from grapevine._compat import mapped
from grapevine._job import carry
from grapevine._sidecar import state_file
from grapevine._sidecar.protocol import Memory
from grapevine._weights.state import read_state, write_state
from single import Single

LARGE = 32 << 20


def free_space(free, total):
    return mock.patch.object(shutil, "disk_usage", return_value=types.SimpleNamespace(free=free, total=total))


class StateFileTest(unittest.TestCase):
    def setUp(self):
        if not (parent := state_file.state_folder()):
            self.skipTest("needs a folder for temporary files on a local disk")
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=parent))).resolve()
        self.enterContext(mock.patch.dict(os.environ, GRAPEVINE_STATE_FOLDER=str(self.folder)))
        self.enterContext(free_space(2 * LARGE, 10 * LARGE))
        self.errors = self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        state_file._warn_once.cache_clear()

    def is_on_disk(self, size=LARGE, is_state=True):
        memory = Memory.make(size, b"head", is_state)
        self.addCleanup(memory.close)
        self.assertEqual((len(memory.map), memory.map[:5]), (size, b"head\0"))
        return pathlib.Path(f"/proc/self/fd/{memory.file}").readlink().parent == self.folder

    def open_files(self):
        return [each for each in pathlib.Path("/proc/self/fd").iterdir() if each.resolve().parent == self.folder]

    def test_only_large_states_are_on_the_disk(self):
        self.assertEqual([self.is_on_disk(), self.is_on_disk(LARGE - 1), self.is_on_disk(is_state=False)],
                         [True, False, False])
        self.assertEqual(self.errors.getvalue(), "")

    def test_the_file_is_private_and_has_no_name_and_no_holes(self):
        with open(state_file.state_file(LARGE)) as file:
            found = os.fstat(file.fileno())
            self.assertEqual((stat.S_IMODE(found.st_mode), list(self.folder.iterdir())), (0o600, []))
            self.assertGreaterEqual(512 * found.st_blocks, LARGE)
            self.assertFalse(os.get_inheritable(file.fileno()))

    def test_a_disk_keeps_room_for_the_checkpoint_and_a_tenth_of_its_size(self):
        for free, total in ((2 * LARGE - 1, 2 * LARGE), (2 * LARGE, 11 * LARGE)):
            with free_space(free, total):
                self.assertFalse(self.is_on_disk())
        self.assertEqual(self.errors.getvalue().count(f"in {self.folder} (the disk is too full)"), 1)

    def test_a_full_quota_leaves_no_file(self):
        with mock.patch("os.posix_fallocate", side_effect=OSError(errno.EDQUOT, "Disk quota exceeded")):
            self.assertFalse(self.is_on_disk())
        self.assertIn("(Disk quota exceeded); set GRAPEVINE_STATE_FOLDER", self.errors.getvalue())
        self.assertEqual(self.open_files(), [])

    def test_an_empty_variable_chooses_memory_and_an_unsuitable_folder_is_reported(self):
        os.environ["GRAPEVINE_STATE_FOLDER"] = ""
        self.assertFalse(self.is_on_disk())
        self.assertEqual(self.errors.getvalue(), "")
        os.environ["GRAPEVINE_STATE_FOLDER"] = missing = str(self.folder / "missing")
        self.assertFalse(self.is_on_disk())
        self.assertIn(f"no writable folder on ext4, XFS or overlayfs at {missing}", self.errors.getvalue())

    def test_the_default_is_tmpdir_unless_that_is_memory(self):
        del os.environ["GRAPEVINE_STATE_FOLDER"]
        os.environ["TMPDIR"] = str(self.folder)
        self.assertEqual(state_file.state_folder(), str(self.folder))
        os.environ["TMPDIR"] = "/dev/shm"
        self.assertIn(state_file.state_folder(), ("/tmp", "/var/tmp", ""))

    def test_the_file_is_gone_with_its_last_tensor(self):
        with free_space(10 * LARGE, 10 * LARGE):
            memory = write_state({}, {"weight": torch.ones(LARGE // 4)}, Single())
        memory.close()
        tensors = read_state(memory.map)[1]
        del memory
        self.assertEqual(len(self.open_files()), 1)
        del tensors
        self.assertEqual(self.open_files(), [])


class PiecesTest(unittest.TestCase):
    def resident(self, tensor):
        """Bytes of the mapping that begins with it."""
        text = pathlib.Path("/proc/self/smaps").read_text().partition(f"\n{tensor.data_ptr():x}-")[2]
        return 1024 * int(text.partition("Rss:")[2].split()[0])

    def test_a_shard_of_any_dimension_is_written_and_read_with_few_pages_resident(self):
        for shape, shard in (([3, 1 << 22], (slice(1, 3),)), ([1, 3001, 4001], (..., slice(7, 2000))), ([], ())):
            memory = Memory.make(64 << 20)
            memory.close()
            full, expected = mapped.tensor_in(memory.map, 0, torch.float32, shape), torch.zeros(shape)
            expected[shard] = values = torch.rand(expected[shard].shape)
            mapped.copy(full[shard], values)
            self.assertEqual(self.resident(full), 0)
            self.assertTrue(torch.equal(mapped.copy_to(torch.device("cpu"), full[shard]), values))
            self.assertEqual(self.resident(full), 0)
            self.assertTrue(torch.equal(full, expected))

    def test_a_module_that_resets_itself_before_it_loads_gets_the_state(self):
        class Resetting(torch.nn.Linear):
            def load_state_dict(self, state):
                self.reset_parameters()
                super().load_state_dict(state)

        for kind in (torch.nn.Linear, Resetting):
            donor, joiner = kind(4, 4), kind(4, 4)
            objects, tensors = read_state(write_state({"carry": donor.state_dict()}, {}, Single()).map)
            carry.load(joiner, objects["carry"], "carry", tensors)
            self.assertTrue(torch.equal(joiner.weight, donor.weight))


if __name__ == "__main__":
    unittest.main()
