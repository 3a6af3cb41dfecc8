"""Tests that the pretended GPU makes its host wait where CUDA does, and only there."""

import unittest
from unittest import mock

import torch

import pretended_gpu
from pretended_gpu import MOST_PENDING, compute


def setUpModule():
    pretended_gpu.install()


class Test(unittest.TestCase):
    def setUp(self):
        self.machine = pretended_gpu.machine = pretended_gpu.Machine()
        self.machine.bytes_per_second = 4

    def pinned(self, elements):
        tensor = torch.zeros(elements)
        self.machine.cudaHostRegister(tensor.data_ptr(), tensor.nbytes, 0)
        return tensor

    def test_the_host_waits_only_when_too_many_launches_are_pending(self):
        for _ in range(MOST_PENDING):
            compute(1)
        self.assertEqual((self.machine.time, self.machine.waits), (0, {}))
        for _ in range(3):
            compute(1)
        self.assertEqual((self.machine.time, self.machine.launches), (3, MOST_PENDING + 3))

    def test_the_host_waits_for_a_result_that_it_reads_but_not_for_one_that_stays_on_the_gpu(self):
        values, places = torch.ones(4, device="cuda"), torch.arange(2, device="cuda")
        for read in (torch.Tensor.item, torch.Tensor.cpu, torch.nonzero, lambda total: total[total > 0]):
            began = self.machine.time
            compute(100)
            total = values[places].sin().sum()
            self.assertEqual(self.machine.time, began)
            read(total)
            self.assertGreaterEqual(self.machine.time, began + 100)

    def test_streams_share_one_copy_engine_for_each_direction_and_gpu(self):
        ends = []
        for device, to_gpu in (("cuda:0", True), ("cuda:0", False), ("cuda:1", False), ("cuda:0", False)):
            host, staged = self.pinned(10), torch.empty(10, device=device)
            with torch.cuda.stream(stream := torch.cuda.Stream(device)):
                target, source = (staged, host) if to_gpu else (host, staged)
                target.copy_(source, non_blocking=True)
            ends.append(stream.time)
        self.assertEqual(ends, [10, 10, 10, 20])
        self.assertEqual((self.machine.copied, self.machine.launches), ({"to_gpu": 40, "to_host": 120}, 4))
        torch.empty((), device="cuda").item()
        self.assertEqual(self.machine.time, 21)

    def test_integer_arithmetic_and_conversions_wait_in_their_stream(self):
        values = torch.tensor([[1.0, -3.0], [8.0, 2.0]]).cuda()
        most, codes, exponents = (torch.zeros(shape, dtype=dtype, device="cuda") for shape, dtype in
                                  ((2, torch.float32), ((2, 2), torch.int16), (2, torch.uint8)))
        self.machine.waits.clear()
        compute(100)
        torch.mul(values, 2.0, out=values)
        codes.copy_(values.round_())
        torch.amax(values.abs_(), dim=1, out=most)
        bits = most.view(torch.int32)
        bits >>= 20
        torch.bitwise_right_shift(bits, 3, out=bits)
        exponents.copy_(bits.bitwise_and_(255))
        self.assertEqual((self.machine.waits, pretended_gpu.on_host(exponents).tolist()), ({}, [0, 0]))
        self.assertEqual((codes.tolist(), exponents.tolist()), ([[2, -6], [16, 4]], [129, 131]))

    def test_with_the_real_clock_an_event_is_complete_when_its_time_has_come(self):
        pretended_gpu.machine = pretended_gpu.Machine(real_clock=True)
        with mock.patch.object(pretended_gpu, "time") as clock:
            clock.monotonic.return_value = 50
            clock.sleep.side_effect = lambda seconds: setattr(clock.monotonic, "return_value", 50 + seconds)
            values = torch.zeros(1, device="cuda")
            compute(7)
            values.add_(1)
            event = torch.cuda.current_stream().record_event()
            self.assertEqual([event.query() for _ in range(3)], 3 * [False])
            self.assertEqual(pretended_gpu.on_host(values).item(), 0)
            event.synchronize()
            clock.sleep.assert_called_once_with(7)
            self.assertEqual((event.query(), pretended_gpu.on_host(values).item()), (True, 1))


if __name__ == "__main__":
    unittest.main()
