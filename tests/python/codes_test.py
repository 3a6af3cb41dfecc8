# labels: also_oldest
"""Tests the codes of 16 bits, and how weights and changes go through the shared buffer in rounded form."""

import itertools
import math
import os
import pathlib
import random
import tempfile
import unittest
import unittest.mock

import torch

import grapevine
from exchanging_sidecar import worker
from fake_sidecar import SidecarTest, batches, end
from grapevine._optimizers.optimizer_weights import OptimizerWeights
from grapevine._weights import buffer, kernel, stage
from grapevine._weights.codes import Coder, are_precise
from rounded import UNUSED, add_codes, check_put, decoded, encoded, random_codes, small_chunks
from single import Single

CPU = torch.device("cpu")


def hard_values(blocks):
    """Blocks of any magnitude, of any bits, with ties, and with one special value each."""
    torch.manual_seed(1)
    scaled = torch.randn(blocks, 32) * 2.0 ** torch.randint(-150, 126, (blocks, 1))
    any_bits = torch.randint(-2**31, 2**31, (blocks, 32)).int().view(torch.float32)
    ties = torch.randint(-2**15, 2**15, (blocks, 32)) / 2
    special = torch.tensor([0.0, -0.0, 1e-45, -1e-39, 2 - 2**-23, 3.4028234e38, math.inf, -math.inf, math.nan,
                            -math.nan])
    with_special = torch.randn(len(special), 32).diagonal_scatter(special)
    return torch.cat([scaled, any_bits, ties, with_special, special[:, None].expand(-1, 32)]).flatten()


def same_bits(first, second):
    return bool(((first.view(torch.int32) == second.view(torch.int32)) | first.isnan() & second.isnan()).all())


class CoderTest(unittest.TestCase):
    def encode(self, values):
        coder = Coder(len(values) + 64, CPU)
        coder.values[:len(values)] = values
        result = torch.empty(len(values), dtype=torch.int16), torch.empty(len(values) // 32, dtype=torch.uint8)
        coder.encode(*result)
        return result

    def test_an_example(self):
        codes, exponents = self.encode(torch.tensor([1, -1.5, 2 - 2**-23, 2**-14, 3 * 2**-14, *59 * [0]]))
        self.assertEqual((codes[:6].tolist(), exponents.tolist()), ([8192, -12288, 16384, 0, 2, 0], [127, 32]))

    def test_a_huge_constant_among_ordinary_weights_is_found(self):
        torch.manual_seed(0)
        ordinary = [torch.randn(100, 64), torch.ones(96), torch.full((96,), 1e-6), torch.zeros(5), torch.empty(0)]
        ordinary[0][3, 3] = 1e4  # which spoils a single block
        self.assertTrue(are_precise(ordinary))
        for constant in (-1e4, torch.finfo(torch.float32).min):
            transitions = torch.randn(20, 20)
            transitions[:, 7] = constant
            self.assertFalse(are_precise([*ordinary, transitions]))
            self.assertFalse(are_precise([torch.tensor(constant), torch.randn(10)]))

    def test_codes_are_those_of_the_definition(self):
        values = hard_values(1000)
        (codes, exponents), (expected, expected_exponents) = self.encode(values), encoded(values)
        finite = values.view(-1, 32).isfinite().all(dim=1)
        self.assertTrue(exponents.equal(expected_exponents) and (exponents != 255).equal(finite))
        self.assertTrue(codes.view(-1, 32)[finite].equal(expected.view(-1, 32)[finite]))
        self.assertEqual(codes.view(-1, 32)[finite].abs().max(), 16384)

    def test_changes_are_those_of_the_definition(self):
        torch.manual_seed(1)
        coder, changes = Coder(64000, CPU), random_codes(64000, 32, 254)
        coder.decode(*changes)
        self.assertTrue(same_bits(coder.values, decoded(*changes)))


class KernelTest(unittest.TestCase):
    """The library of the build is equal to the operations of PyTorch."""

    def setUp(self):
        self.kernel, self.values = kernel.load(), hard_values(3000)
        self.assertIsNotNone(self.kernel, "it is built with grapevine-worker")
        self.coder = Coder(len(self.values), CPU)

    def segments(self):
        """Tensors of a few elements and of many blocks, at any address."""
        draw, size = random.Random(1), len(self.values)
        edges = {min(first + more, size) for first in draw.sample(range(size), 200) for more in (0, draw.randrange(40))}
        return [(torch.cat([torch.zeros(first % 7), self.values[first:end]])[first % 7:], first)
                for first, end in itertools.pairwise(sorted({0, *edges, size}))]

    def test_codes(self):
        expected, (codes, exponents) = random_codes(len(self.values)), random_codes(len(self.values))
        self.coder.values.copy_(self.values)
        self.coder.encode(*expected)
        self.kernel.encode(self.segments(), codes, exponents)
        finite = (exponents != 255).repeat_interleave(32)
        self.assertTrue(exponents.equal(expected[1]) and codes[finite].equal(expected[0][finite]))

    def test_changes(self):
        changes, segments = random_codes(len(self.values), 32, 254), self.segments()
        self.coder.decode(*changes)
        self.kernel.add(segments, *changes)
        self.assertTrue(same_bits(torch.cat([tensor for tensor, _ in segments]), self.values + self.coder.values))

    @small_chunks()
    def test_contiguous_floats_are_not_staged(self):
        shared = buffer.SharedBuffer([plain_model()], 0, [], Single())
        with unittest.mock.patch.object(stage, "_Piece", None):
            shared.put(rounded=True)
            add_codes(shared, [[64, 128], [192, 715]])

    def test_it_is_beside_the_program_and_may_be_missing_or_broken(self):
        folder, load = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), kernel.load.__wrapped__
        (folder / "link").symlink_to(os.environ["GRAPEVINE_WORKER"])
        (folder / "program").touch(0o755)
        with unittest.mock.patch.dict(os.environ, GRAPEVINE_WORKER="link", PATH=str(folder)):
            self.assertIsNotNone(load())
            for os.environ["GRAPEVINE_WORKER"] in ("", "missing", "program"):
                self.assertIsNone(load())
            (folder / kernel.LIBRARY).touch()
            with self.assertWarnsRegex(UserWarning, "take longer, since .*libgrapevine-codes.so"):
                self.assertIsNone(load())


def mixed_model(device):
    """Its blocks span tensors, and the last trained tensor has both codes and floats."""
    model = torch.nn.ParameterList([
        torch.randn(()), torch.randn(9, 7).bfloat16(), torch.randn(3, 5, 19), torch.randn(40).double(),
        torch.randn(33).half(), torch.randn(7, 3, dtype=torch.complex64), torch.randn(11, 6).t(),
        torch.randn(6, 5, 2, 3).to(memory_format=torch.channels_last)]).to(device)
    model.register_buffer("running_mean", torch.randn(150).to(device))
    return model


def plain_model(device="cpu"):
    return torch.nn.ParameterList(torch.randn(size) for size in (1, 3, 28, 64, 5, 300, 31, 33, 250)).to(device)


def tensors_of(shared):
    return [slot.tensor().cpu().clone() for slot in shared.slots]


def floats(tensors):
    return torch.cat([each.flatten().float() for each in tensors])


class RoundedBufferTest(unittest.TestCase):
    def setUp(self):
        self.enterContext(small_chunks())

    def check_hand_overs(self, model, enlarged=False):
        shared, draw = buffer.SharedBuffer([model], 0, [], Single()), random.Random(1)
        size = len(shared._flat)
        self.assertEqual(shared.coded, 704)
        if enlarged:
            shared.enlarge()
        for count in (None, *3 * (0, 2, 4)):
            edges = sorted(draw.sample([*range(0, size, 64), size], count or 0))
            ranges = None if count is None else [edges[at:at + 2] for at in range(0, count, 2)]
            expected = tensors_of(shared)
            change = add_codes(shared, ranges)
            for tensor, own in zip(expected, change.split([each.numel() for each in expected]), strict=True):
                tensor.add_(own.view(tensor.shape))
            self.assertTrue(all(torch.equal(*pair) for pair in zip(tensors_of(shared), expected, strict=True)), ranges)
            shared._flat.view(torch.uint8).fill_(UNUSED)
            shared.put(ranges=ranges, rounded=True)
            shared.wait()
            check_put(shared, floats(expected), ranges)
        shared.put(rounded=True)
        shared.put()
        shared.wait()
        self.assertTrue(shared._flat.equal(floats(expected)))
        shared._flat.copy_(values := torch.arange(size) % 200)
        shared.take()
        self.assertTrue(floats(tensors_of(shared)).equal(values))

    def check_pieces(self, device, **options):
        for elements in (64, 300, 10000):
            with self.subTest(elements=elements), unittest.mock.patch.multiple(stage, PIECE_ELEMENTS=elements,
                                                                               _HOST_ELEMENTS=elements):
                torch.manual_seed(1)
                self.check_hand_overs(mixed_model(device), **options)
                self.check_hand_overs(plain_model(device), **options)

    def test_tensors_of_several_types_and_layouts(self):
        self.check_pieces("cpu")

    def test_without_the_kernel(self):
        with unittest.mock.patch.object(kernel, "load", lambda: None):
            self.check_pieces("cpu")

    def test_by_way_of_a_device(self):
        with unittest.mock.patch.object(buffer, "needs_stage", lambda device: True):
            self.check_pieces("cpu")

    @unittest.skipUnless(torch.cuda.is_available(), "no GPU")
    def test_on_a_gpu(self):
        self.check_pieces("cuda")
        self.check_pieces("cuda", enlarged=True)

    def test_a_code_of_zero_changes_no_bit(self):
        for dtype in (torch.float32, torch.bfloat16):
            values = hard_values(20).to(dtype) + 0.0  # without -0.0
            model = torch.nn.ParameterList([values.clone()])
            shared = buffer.SharedBuffer([model], 0, [], Single())
            shared._form.exponents.random_(32, 255)
            shared.load()
            shared.add()
            self.assertTrue(same_bits(model[0].data.float(), values.float()))

    def test_z_of_a_schedule_free_optimizer_gets_a_multiple_of_each_change(self):
        model = torch.nn.ParameterList([torch.zeros(50), torch.zeros(100)])
        optimizer = torch.optim.Optimizer(model, {"weight_sum": 0.0, "momentum": 0.75, "train_mode": True})
        z = optimizer.state[model[1]]["z"] = torch.zeros(100)
        change = add_codes(buffer.SharedBuffer([model], 0, [], Single(), OptimizerWeights([model], [optimizer])), None)
        self.assertTrue(floats(model).equal(change) and z.equal(4 * change[50:]))


class CodedTest(unittest.TestCase):
    def coded(self, trained, statistics=1, **options):
        model = torch.nn.ParameterList([torch.empty(trained)])
        model.register_buffer("running_mean", torch.zeros(statistics))
        return buffer.SharedBuffer([model], 0, [], Single(), **options).coded

    def test_whole_chunks_of_trained_elements_are_coded(self):
        self.assertEqual(self.coded(4 << 20), 4 << 20)
        self.assertEqual(self.coded((18 << 18) - 1, statistics=1 << 20), 17 << 18)

    def test_a_small_model_and_a_job_that_asks_for_floats_have_no_codes(self):
        self.assertEqual(self.coded((4 << 20) - 1, statistics=1 << 20), 0)
        self.assertEqual(self.coded(4 << 20, float32=True), 0)


class MessagesTest(SidecarTest):
    @small_chunks()
    def test_the_sidecar_learns_the_form_and_gets_floats_when_it_asks(self):
        for settings, coded in (({}, 704), ({"float32": True}, 0)):
            with self.subTest(settings), self.job(batches(0), end(1), **settings) as sidecar:
                model = plain_model()
                grapevine.join(model, optimizer := torch.optim.SGD(model.parameters()))
                for _ in grapevine.steps(1):
                    self.assertEqual(sidecar.model["coded"], coded)
                    with unittest.mock.patch.object(sidecar, "send") as send:
                        sidecar._answers.append({"kind": "request_weights", "exact": True})
                        worker().connection.group.poll()
                        self.assertIs(send.call_args.args[0]["rounded"], False)
                        sync = worker().replica.sync
                        self.assertTrue(sync.buffer._flat.equal(floats(model)))
                        sync.receive(add=False)
                        sync.return_buffer()
                        self.assertIs(send.call_args.args[0]["rounded"], coded > 0)
                    sync.write()
                    sync.receive(add=False)
                    optimizer.step()
                grapevine.finish()


if __name__ == "__main__":
    unittest.main()
