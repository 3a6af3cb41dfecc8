# labels: also_oldest
"""Tests on pretended GPUs how weights go to and from the shared buffer, and for how long that stops training."""

import gc
import os
import unittest
import unittest.mock

import torch
from torch.distributed.fsdp._fully_shard._fsdp_state import FSDPStateContext

import buffer_test
import codes_test
import pretended_gpu
from buffer_test import buffer_of, flat, weights
from grapevine._optimizers.optimizer_weights import OptimizerWeights
from grapevine._sidecar.protocol import Memory
from grapevine._sidecar.ranks import Ranks
from grapevine._weights import stage as _stage
from grapevine._weights.buffer import SharedBuffer
from grapevine._weights.places import Form, Part
from pretended_gpu import compute
from rounded import add_codes, small_chunks
from single import Single

ELEMENTS = 1000
BYTES = 4 * ELEMENTS
COPY = 1000.0  # simulated seconds for all weights, beside which the real time of Python is nothing
STEP = 10 * COPY


def network(*devices):
    return torch.nn.ParameterList(torch.ones(ELEMENTS // len(devices), device=device) for device in devices)


def exchange(buffer):
    """The sidecar answers with a change of 1, and gets the weights back."""
    buffer._flat.fill_(1)
    buffer.load()
    buffer.add()
    buffer.put()
    while not buffer.ready():
        pass


def stopped(buffer):
    """In copies of all weights. Asks until the GPU has caught up."""
    return round(sum(buffer.stopped_seconds() for _ in range(20)) / COPY, 2)


def in_pieces():
    return unittest.mock.patch.object(_stage, "PIECE_ELEMENTS", ELEMENTS // 10)


class Test(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        pretended_gpu.install()

    def setUp(self):
        gc.collect()
        self.machine = pretended_gpu.machine = pretended_gpu.Machine()
        self.machine.bytes_per_second = BYTES / COPY
        self.training = torch.cuda.current_stream()

    def host_bytes_of_an_exchange(self, buffer):
        before = self.training.host_bytes
        exchange(buffer)
        return self.training.host_bytes - before

    def test_tensors_of_several_types_and_layouts(self):
        buffer_test.SharedBufferTest().check_pieces("cuda")

    def test_the_training_stream_copies_nothing_to_or_from_the_host(self):
        buffer = buffer_of(network("cuda", "cuda"))
        self.assertEqual(self.host_bytes_of_an_exchange(buffer), 0)
        self.assertEqual(weights(buffer), ELEMENTS * [2])

    def test_the_script_never_waits_for_the_gpu(self):
        whole = buffer_of(network("cuda"))
        with in_pieces():
            cut = buffer_of(network("cuda"))
        self.machine.waits.clear()
        for buffer in (whole, cut):
            compute(STEP)
            exchange(buffer)
            buffer.stopped_seconds()
        self.assertEqual(self.machine.waits, {})

    def test_the_weights_are_those_at_the_time_of_put(self):
        model = network("cuda")
        buffer = buffer_of(model)
        model[0].data.fill_(2)
        buffer.put()
        model[0].data.fill_(3)
        self.training.synchronize()
        self.assertFalse(buffer.ready())
        buffer.wait()
        self.assertEqual(weights(buffer), ELEMENTS * [2])

    def test_the_scripts_wait_for_the_gpu_ends_a_put(self):
        buffer = buffer_of(network("cuda"))
        buffer.put()
        torch.cuda.synchronize()
        self.assertTrue(buffer.ready())

    def test_a_load_that_is_never_added_leaves_no_trace(self):
        model = network("cuda")
        buffer = buffer_of(model)
        buffer.load()
        buffer.put()
        self.training.synchronize()
        buffer.wait()
        self.assertEqual(weights(buffer), ELEMENTS * [1])
        buffer.load()
        buffer._stages[0].wait_until_loaded()
        buffer._flat.fill_(7)
        buffer.take()
        self.assertEqual(flat(model), ELEMENTS * [7])

    def test_a_load_during_the_step_stops_nothing(self):
        buffer = buffer_of(network("cuda"))
        compute(STEP)
        exchange(buffer)
        self.assertEqual(stopped(buffer), 0)

    def test_the_wait_for_an_unfinished_load_counts(self):
        buffer = buffer_of(network("cuda"))
        compute(COPY / 4)
        exchange(buffer)
        self.assertEqual(stopped(buffer), 0.75)

    def test_wait_counts_the_copy_but_not_the_step(self):
        buffer = buffer_of(network("cuda"))
        for after_put, expected in ((0, 1), (COPY / 4, 0.75), (STEP, 0)):
            compute(STEP)
            buffer.put()
            compute(after_put)
            buffer.wait()
            self.assertEqual(stopped(buffer), expected)
        self.assertEqual(self.machine.waits["spinning"], 0)

    def test_a_part_copies_only_its_own_bytes_and_needs_no_large_staging_buffer(self):
        with in_pieces():
            buffer = buffer_of(network("cuda", "cuda"))
        buffer.enlarge()
        before = self.training.host_bytes
        self.machine.waits.clear()
        buffer.load([[400, 470]])
        buffer.add()
        buffer.put(ranges=[[470, 550]])
        while not buffer.ready():
            pass
        self.assertEqual((self.training.host_bytes - before, buffer._stages[0]._side.host_bytes), (0, 4 * 150))
        self.assertEqual((self.machine.waits, self.machine.peak[0]), ({}, 1.1 * BYTES))

    def test_a_larger_part_uses_the_large_staging_buffer_and_survives_its_loss(self):
        with in_pieces():
            buffer = buffer_of(model := network("cuda"))
        buffer.enlarge()
        buffer.put(ranges=[[0, 300]])
        buffer.wait()
        for shrinks in (False, True):
            before = self.training.host_bytes
            buffer.load([[0, 300]])
            if shrinks:
                buffer.shrink()
            buffer.add()
            self.assertEqual(self.training.host_bytes - before, shrinks * 4 * 300)
        self.assertEqual(flat(model), 300 * [3] + 700 * [1])

    def test_copies_in_pieces_count_once(self):
        with in_pieces():
            buffer = buffer_of(network("cuda"))
        compute(STEP)
        buffer.load()
        buffer.add()
        buffer.put()
        buffer.wait()
        self.assertEqual(stopped(buffer), 2)

    def test_a_large_model_leaves_the_memory_to_the_first_steps(self):
        model = network("cuda")
        with in_pieces():
            buffer = buffer_of(model)
        self.assertEqual(self.host_bytes_of_an_exchange(buffer), 2 * BYTES)
        self.assertEqual(self.machine.peak[0], 1.1 * BYTES)
        buffer.enlarge()
        exchange(buffer)
        self.assertEqual(self.host_bytes_of_an_exchange(buffer), 0)
        self.assertEqual(weights(buffer), ELEMENTS * [4])

    def test_it_stays_in_pieces_if_the_steps_need_the_memory(self):
        self.machine.capacity = 5 * BYTES
        with in_pieces():
            buffer = buffer_of(network("cuda"))
        torch.empty(3 * ELEMENTS, device="cuda")  # activations, which are freed again
        buffer.enlarge()
        exchange(buffer)
        self.assertEqual(self.host_bytes_of_an_exchange(buffer), 2 * BYTES)

    def test_it_stays_in_pieces_if_the_allocation_fails(self):
        self.machine.capacity = 2 * BYTES
        with in_pieces():
            buffer = buffer_of(network("cuda"))
        buffer.enlarge()
        with unittest.mock.patch.object(torch.cuda, "mem_get_info", return_value=(100 * BYTES, 100 * BYTES)):
            exchange(buffer)
        self.assertEqual(self.host_bytes_of_an_exchange(buffer), 2 * BYTES)
        self.assertEqual(weights(buffer), ELEMENTS * [3])

    def enlarged(self):
        with in_pieces():
            buffer = buffer_of(network("cuda"))
        buffer.enlarge()
        exchange(buffer)
        return buffer

    def test_buffers_that_are_allocated_under_inference_mode_work_outside_it(self):
        model = network("cuda")
        with torch.inference_mode(), in_pieces():
            buffer = buffer_of(model)
            buffer.enlarge()
            exchange(buffer)
        self.assertEqual(self.host_bytes_of_an_exchange(buffer), 0)
        buffer.shrink()
        exchange(buffer)
        self.assertEqual(weights(buffer), ELEMENTS * [4])

    def test_a_buffer_that_the_model_replaces_under_inference_mode_is_still_averaged(self):
        for device in ("cpu", "cuda"):
            model = network(device)
            model.register_buffer("running_mean", torch.zeros(1, device=device))
            buffer = buffer_of(model)
            with torch.inference_mode():
                model.running_mean = model.running_mean + 5
            exchange(buffer)
            with torch.no_grad(), buffer.keep_weights():
                buffer._flat.fill_(9)
                buffer.take()
                self.assertEqual(model.running_mean.item(), 9)
            self.assertEqual(model.running_mean.item(), 6)

    def test_a_variable_keeps_it_in_pieces(self):
        for value, expected in (("1", 2 * BYTES), ("0", 0), ("", 0)):
            with unittest.mock.patch.dict(os.environ, GRAPEVINE_SMALL_STAGING=value):
                self.assertEqual(self.host_bytes_of_an_exchange(self.enlarged()), expected)

    def test_it_grows_again_after_an_evaluation_unless_that_has_kept_the_memory(self):
        self.machine.capacity = 3 * BYTES
        buffer, kept = self.enlarged(), []
        for elements, expected in ((0, 0), (800, 2 * BYTES)):
            buffer.shrink()
            torch.empty(1900, device="cuda")
            kept.append(torch.empty(elements, device="cuda"))
            buffer.enlarge()
            exchange(buffer)
            self.assertEqual(self.host_bytes_of_an_exchange(buffer), expected)

    def test_shrinking_loses_no_change_that_was_loaded(self):
        buffer = self.enlarged()
        buffer._flat.fill_(5)
        buffer.load()
        buffer.shrink()
        buffer.add()
        buffer.put()
        buffer.wait()
        self.assertEqual(weights(buffer), ELEMENTS * [7])

    def test_the_memory_is_freed_only_after_the_copy_from_it(self):
        buffer = self.enlarged()
        buffer._flat.zero_()
        buffer.put()
        buffer.shrink()
        self.assertEqual(weights(buffer), ELEMENTS * [2])

    def test_the_all_gather_of_fsdp_waits_for_a_change_after_the_scripts_event(self):
        model, context = network("cuda"), FSDPStateContext()
        model.reshard, model._get_fsdp_state = lambda: None, lambda: unittest.mock.Mock(_state_ctx=context)
        buffer = buffer_of(model)
        buffer._flat.fill_(5)
        for change, expected in ((buffer.add, 6), (buffer.take, 5)):
            context.post_optim_event = self.training.record_event()
            buffer.load()
            change()
            with torch.cuda.stream(all_gather := torch.cuda.Stream()):
                all_gather.wait_event(context.post_optim_event)
                self.assertEqual(flat(model), ELEMENTS * [expected])
        context.post_optim_event = None
        buffer.take()
        self.assertIsNone(context.post_optim_event, "FSDP then waits for the whole stream")

    def test_a_model_on_two_gpus_and_the_cpu(self):
        model = network("cuda:1", "cpu", "cuda:0", "cuda:1")
        buffer = buffer_of(model)
        buffer._flat.copy_(torch.arange(ELEMENTS))
        buffer.load()
        buffer.add()
        buffer.put()
        buffer.wait()
        self.assertEqual(weights(buffer), list(range(1, ELEMENTS + 1)))

    def test_z_of_a_schedule_free_optimizer_gets_a_multiple_of_each_piece(self):
        model = network("cuda", "cuda")
        optimizer = torch.optim.Optimizer(model, {"weight_sum": 0.0, "momentum": 0.75, "train_mode": True})
        z = optimizer.state[model[1]]["z"] = torch.zeros_like(model[1])
        with in_pieces():
            buffer = SharedBuffer([model], 0, [], Single(), OptimizerWeights([model], [optimizer]))
        exchange(buffer)
        self.assertEqual((weights(buffer), flat([z])), (ELEMENTS * [2], ELEMENTS // 2 * [4]))

    def test_memory_is_pinned_for_the_gpu_of_the_model_while_it_is_needed(self):
        buffer = buffer_of(network("cuda:1"))
        self.assertEqual(list(self.machine.pinned.values()), [(BYTES, 1)])
        del buffer
        self.assertEqual(self.machine.pinned, {})

    def test_memory_that_cannot_be_pinned_is_only_slower(self):
        self.machine.can_pin = False
        with self.assertWarnsRegex(UserWarning, r"cannot be pinned \(out of memory\)"):
            buffer = buffer_of(network("cuda"))
        exchange(buffer)
        self.assertEqual(weights(buffer), ELEMENTS * [2])

    def test_a_rank_writes_only_when_the_others_have_read_and_they_do_not_spin(self):
        for elements in (ELEMENTS, ELEMENTS // 10):
            with self.subTest(elements=elements), unittest.mock.patch.object(_stage, "PIECE_ELEMENTS", elements):
                models, groups = [network("cuda:0"), network("cuda:1")], [Single(), Single()]
                groups[0].ranks, groups[1].ranks = Ranks(0, 2), Ranks(1, 2)
                first = SharedBuffer(models[:1], 0, [], groups[0])
                groups[1].share = lambda _, file=first.memory.file: Memory(file)
                second = SharedBuffer(models[1:], 0, [], groups[1])
                first._flat.fill_(1)
                self.machine.waits.clear()
                for buffer in (second, first):
                    compute(STEP)
                    buffer.load()
                    buffer.add()
                    buffer.put()
                first.wait()
                self.assertEqual(list(self.machine.waits), ["sleeping"])
                self.assertEqual(flat(models[1]), ELEMENTS * [2])
                self.assertLess(stopped(first), STEP / COPY)

    @small_chunks()
    def test_rounded_tensors_of_several_types_and_layouts(self):
        for enlarged in (False, True):
            codes_test.RoundedBufferTest().check_pieces("cuda", enlarged=enlarged)

    @small_chunks()
    def test_only_codes_and_exponents_are_pinned_staged_and_copied(self):
        size = 6400
        rounded, model = 2 * size + size // 32, torch.nn.ParameterList([torch.ones(size + 10, device="cuda")])
        with unittest.mock.patch.object(_stage, "PIECE_ELEMENTS", size // 10):
            buffer = buffer_of(model)
        self.assertEqual({first - buffer._flat.data_ptr(): size for first, (size, _) in self.machine.pinned.items()},
                         {0: rounded, 4 * size: 40})
        for in_training_stream, staged in ((2 * (rounded + 40), 0), (0, rounded + 40)):
            self.machine.waits.clear()
            training, both, allocated = self.training.host_bytes, self.machine.host_bytes, self.machine.allocated[0]
            buffer.put(rounded=True)
            while not buffer.ready():
                pass
            add_codes(buffer, None)
            self.assertEqual(self.machine.waits, {})
            self.assertEqual(self.training.host_bytes - training, in_training_stream)
            self.assertLess(self.machine.host_bytes - both, 4.1 * (size + 10))
            self.assertEqual(self.machine.allocated[0] - allocated, staged)
            buffer.enlarge()

    @small_chunks()
    def test_shrinking_loses_no_codes_that_were_loaded(self):
        with in_pieces():
            buffer = buffer_of(model := network("cuda"))
        buffer.enlarge()
        buffer.put(rounded=True)
        buffer.wait()
        add = buffer.add
        with unittest.mock.patch.object(buffer, "add", lambda: (buffer.shrink(), add())):
            change = add_codes(buffer, None)
        self.assertEqual(flat(model), (1 + change).tolist())

    @small_chunks()
    def test_devices_must_not_share_a_block_and_do_not_overwrite_each_other(self):
        self.assertEqual(buffer_of(network("cuda", "cpu")).coded, 0)
        model = torch.nn.ParameterList(torch.ones(128, device=each) for each in ("cpu", "cuda", "cpu", "cuda"))
        buffer = buffer_of(model)
        self.assertEqual(buffer.coded, 512)
        expected = (1 + add_codes(buffer, None)).tolist()
        buffer.put(rounded=True)
        buffer.put()
        buffer.wait()
        self.assertEqual(weights(buffer), expected)
        buffer.take()
        buffer.put(rounded=True)
        self.assertEqual(flat(model), expected)

    def test_the_rounded_columns_of_tensor_parallelism_do_not_block(self):
        form, tensors = Form.of(torch.zeros(256), 192), [torch.ones(4, 32, device="cuda")]
        stage = _stage.CudaStage([Part(0, form.floats.view(4, 64)[:, 32:], True)], form, tensors[0].device, True)
        for used in (form.floats[:98], form.floats[192:]):
            _stage.pin(used, tensors[0].device, stage)
        self.machine.waits.clear()
        for _ in range(2):
            stage.put(tensors, None, rounded=True)
            while not stage.done():
                pass
            stage.load(None, rounded=True)
            stage.apply("add_", tensors)
        self.assertEqual(self.machine.waits, {})
        self.assertEqual((form.exponents.tolist(), flat(tensors)), (3 * [0, 128], 128 * [4]))
        self.assertEqual(form.codes.tolist(), 3 * (32 * [0] + 32 * [8192]))

    def test_the_columns_of_tensor_parallelism_do_not_block(self):
        whole, tensors = torch.arange(8.0).view(2, 4), [torch.ones(2, 2, device="cuda")]
        stage = _stage.CudaStage([Part(0, whole[:, 2:], True)], Form.of(whole.view(-1), 0), tensors[0].device, True)
        self.machine.waits.clear()
        stage.load(None, rounded=False)
        stage.apply("add_", tensors)
        stage.put(tensors, None, rounded=False)
        while not stage.done():
            pass
        self.assertEqual(self.machine.waits, {})
        self.assertEqual(whole.tolist(), [[0, 1, 3, 4], [4, 5, 7, 8]])
        stage.load([[3, 7]], rounded=False)
        stage.apply("add_", tensors)
        stage.put(tensors, [[3, 7]], rounded=False)
        stage.wait()
        self.assertEqual(whole.tolist(), [[0, 1, 3, 8], [4, 5, 14, 8]])


if __name__ == "__main__":
    unittest.main()
