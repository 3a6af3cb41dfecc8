# labels: also_oldest
"""Tests that frozen tensors are left out of state transfers and checkpoints only where that is right."""

import array
import mmap
import types
import unittest
from unittest import mock

import torch

from grapevine._data.plan import Plan
from grapevine._job.worker import Worker
from grapevine._sidecar.protocol import Memory
from grapevine._types import Error, Options
from grapevine._weights import frozen
from grapevine._weights.state import read_state
from grapevine._weights.tensors import TYPES, slots
from single import Single

HEAD = {"head.weight", "head.bias"}


def digest(tensor):
    tensors = frozen.FrozenTensors(Single())
    tensors.find({"name": tensor}, ())
    return tensors.digests["name"]


class Script:
    """A worker with a frozen base, a frozen teacher and a trained head, and what it has sent to its sidecar."""

    def __init__(self, teacher_seed=0, rows=64, exchange_frozen=False):
        torch.manual_seed(0)
        base = torch.nn.Embedding(rows, 64).requires_grad_(False)
        torch.manual_seed(teacher_seed)
        teacher = torch.nn.Linear(64, 64, bias=False).requires_grad_(False)
        self.model = torch.nn.ModuleDict({"base": base, "teacher": teacher, "head": torch.nn.Linear(64, 8)})
        self.sent = []
        with mock.patch("grapevine._sidecar.group.Sidecar") as sidecar, mock.patch("signal.signal"):
            sidecar().send = self._note
            job = Worker()
        job.join([self.model], [torch.optim.SGD(self.model.head.parameters(), lr=0.1)], [],
                 Options(exchange_frozen=exchange_frozen))
        job.replica.take_settings()
        job.batches.set_plan(Plan(10, 1, 10))
        job.replica._sync = types.SimpleNamespace(buffer=types.SimpleNamespace(slots=list(slots([self.model]))))
        self.transfer = job.transfer
        self.digests = job.transfer.find_frozen()

    def _note(self, message, files):
        memory = [mmap.mmap(each, 0) for each in files]
        if message["kind"] == "frozen":
            self.digests = list(array.array("Q", memory[0][:])) if memory else []
        self.sent.append((message, memory))

    def state_for(self, joiner):
        data = array.array("Q", joiner.digests).tobytes()
        self.transfer.send({"whole": False, "file": Memory.make(len(data), data).file}, {})
        return self.sent[-1][1][0]

    def copy_from(self, donor):
        """The names of the tensors that were transferred."""
        state = donor.state_for(self)
        self.transfer.load(state)
        return set(read_state(state)[1])

    def checkpoint(self, **request):
        """The name of its frozen file, and the names of the tensors in each file."""
        self.transfer.send({"whole": True, **request}, {})
        answer, memory = self.sent[-1]
        return answer.get("frozen"), [set(read_state(each)[1]) for each in memory]


class DigestTest(unittest.TestCase):
    def test_every_change_is_noticed_and_gives_another_digest(self):
        changes = {
            "first": lambda x: x.view(-1)[0].fill_(x.view(-1)[0] == 0),
            "last": lambda x: x.view(-1)[-1].fill_(x.view(-1)[-1] == 0),
            "rolled": lambda x: x.copy_(x.roll(1, 0)),
            "transposed": lambda x: x.copy_(x.T.clone()),
            "negated": lambda x: x.copy_(x.logical_not() if x.dtype == torch.bool else x.to(torch.cdouble).real.neg()),
        }
        torch.manual_seed(0)
        for dtype in TYPES:
            for size in (40, 1030):
                original = torch.randint(0, 2 if dtype == torch.bool else 100, (size, size)).to(dtype)
                before = digest(original)
                for name, change in changes.items():
                    if name == "negated" and dtype == torch.float8_e8m0fnu:  # which has no sign
                        continue
                    with self.subTest(name, dtype=dtype, size=size):
                        tensors, watched = {"name": original.clone()}, frozen.FrozenTensors(Single())
                        watched.find(tensors, ())
                        self.assertFalse(watched.update(tensors))
                        self.assertEqual(watched.digests, {"name": before})
                        change(tensors["name"].data)
                        self.assertTrue(watched.update(tensors))
                        self.assertEqual(watched.digests, {})
                        self.assertNotEqual(digest(tensors["name"]), before)

    def test_the_layout_in_memory_does_not_count(self):
        tensor = torch.randn(300, 70).bfloat16()
        unaligned = torch.cat([tensor.new_zeros(1), tensor.view(-1)])[1:].view(tensor.shape)
        self.assertEqual({digest(unaligned), digest(tensor.T.contiguous().T)}, {digest(tensor)})
        with mock.patch.object(frozen, "_BLOCK", 100):
            in_blocks = digest(tensor)
        self.assertEqual(in_blocks, digest(tensor))

    def test_type_and_shape_count(self):
        zeros = torch.zeros(32, 64)
        self.assertEqual(len({digest(zeros), digest(zeros.int()), digest(zeros.view(64, 32))}), 3)

    def test_a_tensor_that_is_tied_to_a_trained_one_is_not_frozen(self):
        tensors, weight = frozen.FrozenTensors(Single()), torch.randn(32, 32)
        tensors.find({"embedding": weight, "head": weight.detach(), "other": weight.clone()}, {"embedding"})
        self.assertEqual(list(tensors.digests), ["other"])

    def test_tied_tensors_stay_frozen_when_one_of_them_is_loaded(self):
        watched, weight = frozen.FrozenTensors(Single()), torch.randn(32, 32)
        tensors = {"embedding": weight, "head": weight.detach()}
        watched.find(tensors, ())
        weight.add_(1)
        self.assertTrue(watched.update(tensors, loaded={"embedding"}))
        self.assertEqual(watched.digests.keys(), tensors.keys())


class TransferTest(unittest.TestCase):
    def test_a_worker_with_the_same_tensors_gets_none_and_nobody_computes_a_digest_again(self):
        donor, joiner = Script(), Script()
        with mock.patch.object(frozen, "_sum_of_part", side_effect=AssertionError):
            self.assertEqual(joiner.copy_from(donor), set())

    def test_a_worker_gets_only_those_that_differ_and_then_has_the_donors_digests(self):
        donor, joiner = Script(), Script(teacher_seed=1)
        self.assertEqual(joiner.copy_from(donor), {"teacher.weight"})
        self.assertTrue(joiner.model.teacher.weight.equal(donor.model.teacher.weight))
        self.assertEqual(joiner.digests, donor.digests)

    def test_a_tensor_that_the_donor_has_changed_is_transferred(self):
        donor = Script()
        Script().copy_from(donor)
        donor.model.teacher.weight.data.mul_(0.999)
        joiner = Script()
        self.assertEqual(joiner.copy_from(donor), {"teacher.weight"})
        self.assertTrue(joiner.model.teacher.weight.equal(donor.model.teacher.weight))
        self.assertEqual(len(donor.digests), 1)

    def test_a_tensor_that_the_new_worker_has_changed_meanwhile_is_an_error(self):
        joiner = Script()
        joiner.model.teacher.weight.data.mul_(0.999)
        with self.assertRaisesRegex(Error, "teacher.weight was not transferred"):
            joiner.copy_from(Script())

    def test_a_worker_that_sends_no_digests_gets_all(self):
        donor = Script()
        donor.transfer.send({"whole": False}, {})
        self.assertEqual(set(read_state(donor.sent[-1][1][0])[1]), {"base.weight", "teacher.weight"})

    def test_frozen_tensors_that_are_averaged_have_no_digest(self):
        self.assertEqual(Script(exchange_frozen=True).digests, [])


class CheckpointTest(unittest.TestCase):
    def test_frozen_tensors_are_written_once(self):
        script = Script(rows=1 << 16)
        name, files = script.checkpoint(stored=[])
        self.assertEqual(files, [HEAD, {"base.weight", "teacher.weight"}])
        self.assertEqual(Script(rows=1 << 16).checkpoint(stored=[name]), (name, [HEAD]))

    def test_a_tensor_that_changes_moves_into_the_checkpoints(self):
        script = Script(rows=1 << 16)
        first, _ = script.checkpoint(stored=[])
        script.model.teacher.weight.data.mul_(0.999)
        second, files = script.checkpoint(stored=[first])
        self.assertEqual(files, [{*HEAD, "teacher.weight"}, {"base.weight"}])
        script.model.teacher.weight.data.mul_(0.999)
        self.assertEqual(script.checkpoint(stored=[first, second]), (second, [{*HEAD, "teacher.weight"}]))

    def test_a_checkpoint_is_whole_on_request_and_with_few_frozen_tensors(self):
        whole = None, [{*HEAD, "base.weight", "teacher.weight"}]
        self.assertEqual(Script(rows=1 << 16).checkpoint(), whole)
        self.assertEqual(Script().checkpoint(stored=[]), whole)


if __name__ == "__main__":
    unittest.main()
