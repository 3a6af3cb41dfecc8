# labels: also_oldest
"""Tests the codes of 16 bits, and how weights and changes go through the shared buffer in rounded form."""

import math
import random
import unittest
import unittest.mock

import torch

from grapevine._optimizers.optimizer_weights import OptimizerWeights
from grapevine._weights import buffer, stage
from grapevine._weights.codes import Coder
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
            self.assertTrue(all(map(torch.equal, tensors_of(shared), expected, strict=True)), ranges)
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


if __name__ == "__main__":
    unittest.main()
