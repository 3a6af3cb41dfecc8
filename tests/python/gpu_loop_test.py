# labels: also_oldest
"""Tests a hand-written loop on a pretended GPU exactly, against a fake sidecar."""

import contextlib
import gc
import os
import threading
import unittest
from typing import NamedTuple
from unittest import mock

import torch
from torch.utils.checkpoint import checkpoint

import grapevine
import pretended_gpu
from exchanging_sidecar import ExchangeTest, worker
from fake_sidecar import batches, end
from grapevine._optimizers.gpu_rates import GpuStepRates
from grapevine._optimizers.measures import StepRates
from grapevine._optimizers.scales import Scale, StepScales
from grapevine._weights import changes, stage
from grapevine._weights.state import read_state
from grapevine._weights.sync import WeightSync

ELEMENTS = 10_000


def setUpModule():
    pretended_gpu.install()


class AddRate(torch.optim.Optimizer):
    """Never waits for the GPU."""

    __module__ = "torch.optim.add_rate"  # so that it is not probed

    def step(self):
        for group in self.param_groups:
            group["params"][0].data.add_(group["lr"])


class GpuTest(ExchangeTest):
    def setUp(self):
        super().setUp()
        gc.collect()
        self.machine = pretended_gpu.machine = pretended_gpu.Machine()
        self.model = torch.nn.ParameterList([torch.zeros(ELEMENTS, device="cuda")])
        self.optimizer = AddRate(self.model.parameters(), {"lr": 1.0})

    def weight(self):
        """As the current stream sees it."""
        return self.model[0].data[0].item()


class StagingTest(GpuTest):
    def is_large(self):
        return self.machine.allocated[0] >= 2 * 4 * ELEMENTS

    @mock.patch.object(stage, "PIECE_ELEMENTS", ELEMENTS // 4)
    def test_the_chief_evaluates_without_the_large_buffer(self):
        seen = []
        with self.exchanging(40):
            loader = grapevine.loader(range(20))
            grapevine.join(self.model, self.optimizer)
            for epoch in grapevine.epochs(2):
                for _ in loader:
                    self.optimizer.step()
                    grapevine.due(2)
                    before = self.is_large()
                    if grapevine.due(14):
                        seen.append(("due", before, self.is_large()))
                if epoch == 0 and grapevine.turn():
                    seen.append(("turn", before, self.is_large()))
            grapevine.finish(lambda: seen.append(("finish", before, self.is_large())))
        self.assertEqual(seen, [(each, True, False) for each in ("due", "turn", "due", "finish")])


class LoaderTest(GpuTest):
    def test_the_processes_of_a_loader_with_pinned_memory_leave_no_files_open(self):
        files = []
        with self.exchanging(8):
            loader = grapevine.loader(range(2), 1, num_workers=1, pin_memory=True)
            grapevine.join(self.model, self.optimizer)
            for _ in grapevine.epochs(4):
                for _ in loader:
                    self.optimizer.step()
                for thread in threading.enumerate():
                    if thread.name == "QueueFeederThread":  # it closes its queue's pipe
                        thread.join(60)
                files.append(len(os.listdir("/proc/self/fd")))
        self.assertEqual(files, 4 * files[:1])


class BackwardTest(GpuTest):
    def test_status_works_in_a_gradient_hook_and_in_a_checkpointed_forward_pass(self):
        seen = []

        def note(tensor):
            seen.append((grapevine.status().step, threading.current_thread() is threading.main_thread()))
            return tensor

        self.model[0].register_hook(note)
        with self.exchanging(2):
            grapevine.join(self.model, self.optimizer)
            for _ in grapevine.steps(2):
                checkpoint(lambda weights: note(weights).sin(), self.model[0], use_reentrant=False).sum().backward()
                self.optimizer.step()
        self.assertEqual(seen, [(step, forward) for step in (0, 1) for forward in (True, False, False)])


class RatesTest(GpuTest):
    def run_with(self, rate):
        """Step n has the rate n. Returns the waits for the GPU, and the sum and rate known at each hand-over."""
        group = self.optimizer.param_groups[0]
        with self.exchanging(20) as sidecar, mock.patch.object(sidecar, "send", wraps=sidecar.send) as send:
            grapevine.join(self.model, self.optimizer)
            for step in grapevine.steps(20):
                group["lr"] = rate(step + 1)
                self.optimizer.step()
                if step == 0:
                    self.machine.waits.clear()
        sums, total = [], 0
        for message in (each.args[0] for each in send.call_args_list):
            total += message.get("rate_sum", 0)
            if message["kind"] == "weights":
                sums.append((total, message["learning_rate"]))
        return dict(self.machine.waits), sums

    def test_a_rate_on_the_gpu_adds_no_wait_and_arrives_with_the_weights_of_its_step(self):
        waits, sums = self.run_with(torch.ones((), device="cuda").fill_)
        self.assertEqual(sums, [(step * (step + 1) / 2, step) for step in range(1, 21)])
        self.assertEqual(waits, self.run_with(float)[0])

    def test_the_factor_follows_the_gradients_without_a_wait_or_a_copy_in_the_training_stream(self):
        scales, gradient = StepScales([self.optimizer]), torch.ones(ELEMENTS, device="cuda")
        scales.workers, factors, copied = 4, [], torch.cuda.current_stream().host_bytes
        self.machine.waits.clear()
        for step in range(20):
            self.model[0].grad = gradient * (step % 2)  # consecutive ones have nothing in common
            scales.note_gradients(self.optimizer)
            scales.after_step(self.optimizer)
            scales.update()
            factors.append(scales.of(self.optimizer).factor)
        self.assertEqual((factors[:2], factors[-1]), ([1, 1], 2))
        self.assertEqual((self.machine.waits, torch.cuda.current_stream().host_bytes), ({}, copied))

    def test_the_reports_are_those_of_rates_that_are_read_at_once(self):
        weights = [torch.nn.Parameter(torch.zeros(4)) for _ in range(4)]
        optimizer = torch.optim.AdamW([{"params": [each]} for each in weights])
        tensors = [torch.ones((), device="cuda"), torch.ones(1, device="cuda:1"), torch.ones(())]
        late, at_once, changes = GpuStepRates([optimizer]), StepRates([optimizer]), []
        for rates, thaws in (((1, 2), False), ((16, 1), False), ((1, 0, 1), False), ((1,), True)):
            for rate in rates:
                weights[0].grad = torch.ones(4) if thaws else None
                for group, tensor in zip(optimizer.param_groups, tensors, strict=False):
                    group["lr"] = tensor.fill_(rate)
                for each in (late, at_once):
                    each.note_step(lambda _: Scale(2.0))
                optimizer.zero_grad()
            late.take()
            self.assertEqual(late.report()["rate_sum"], 0, "the copy has not finished")
            for device in (0, 1):
                torch.cuda.synchronize(device)
            self.assertEqual(late.report(), report := at_once.report())
            changes.append(report["training_changed"])
        self.assertEqual(changes, [False, True, False, True])

    def test_rates_arrive_without_a_hand_over_too(self):
        self.optimizer.param_groups[0]["lr"] = torch.full((), 0.5, device="cuda")
        rates = GpuStepRates([self.optimizer])
        for _ in range(100):
            rates.note_step(lambda _: Scale())
        torch.cuda.synchronize()
        self.assertEqual((rates.report()["rate_sum"], rates.first_rate()), (32, 0.5))


class Loop(NamedTuple):
    leads: list[int]  # after each iteration: how many the GPU has not finished
    waits: dict[str, int]  # of the host
    seconds: float  # of an iteration on the GPU, rounded so that copies of single numbers do not count
    hand_overs: list[float]  # the time of a step that each has reported


class LeadTest(GpuTest):
    """Steps of 8 s, in a script that never waits for its GPU. A copy of the weights takes 1 s."""

    def setUp(self):
        super().setUp()
        self.machine.polls_wait = False
        self.machine.bytes_per_second = 4 * ELEMENTS

    def step(self):
        pretended_gpu.compute(8)
        self.optimizer.step()

    def run_loop(self, step, optimizers=None, members=2):
        """Describes 20 iterations after the first 20."""
        ends, leads = [], []
        with (self.exchanging(41, members=members) as sidecar,
              mock.patch.object(sidecar, "send", wraps=sidecar.send) as send,
              # Both wait for the GPU: a look for constraints, and a worker whose sidecar has drawn no batch ahead.
              mock.patch.object(changes._Looks, "is_due", lambda _: len(ends) < 10),
              mock.patch.object(WeightSync, "note_wait")):
            grapevine.join(self.model, optimizers or self.optimizer)
            for _ in grapevine.steps(41):
                if len(ends) == 40:
                    waits, sent = dict(self.machine.waits), [each.args[0] for each in send.call_args_list]
                if len(ends) == 20:
                    self.machine.waits.clear()
                    send.reset_mock()
                step()
                ends.append(torch.cuda.current_stream().time)
                leads.append(sum(each > self.machine.time for each in ends))
        return Loop(leads[20:40], waits, round((ends[39] - ends[19]) / 20, 2),
                    [round(each["step_seconds"], 6) for each in sent if each["kind"] == "weights"])

    def test_the_host_sleeps_until_the_previous_step_has_ended_and_the_gpu_is_never_idle(self):
        loop = self.run_loop(self.step)
        self.assertEqual((loop.leads, list(loop.waits), loop.seconds), (20 * [1], ["sleeping"], 8))

    def test_weights_leave_during_the_step_after_their_own(self):
        self.assertEqual(self.run_loop(self.step).hand_overs, 20 * [8])

    def test_steps_are_timed_on_the_gpu_without_hand_overs(self):
        with mock.patch.object(stage, "PIECE_ELEMENTS", ELEMENTS // 4), \
                mock.patch.dict(os.environ, GRAPEVINE_SMALL_STAGING="1"):
            loop = self.run_loop(self.step)
        self.assertEqual((loop.seconds, loop.hand_overs), (10, 20 * [8]))

    def test_a_second_optimizer_does_not_wait_for_the_first(self):
        self.model.append(torch.zeros(1, device="cuda"))
        second = AddRate([self.model[1]], {"lr": 1.0})

        def step():
            self.machine.wait_until(self.machine.time + 2)  # for a batch
            self.step()
            second.step()

        loop = self.run_loop(step, [self.optimizer, second])
        self.assertEqual((loop.leads, loop.seconds), (20 * [1], 8))

    def test_a_single_worker_never_waits(self):
        loop = self.run_loop(self.step, members=1)
        self.assertEqual((loop.leads, loop.waits), (list(range(21, 41)), {}))


class GraphTest(GpuTest):
    def test_a_capture_during_an_extra_batch_has_the_true_rate(self):
        for rate in (1.0, torch.ones((), device="cuda")):
            self.optimizer.param_groups[0]["lr"], graph = rate, torch.cuda.CUDAGraph()
            with self.job(batches(0, 20), end(30)[:2]):
                loader = grapevine.loader(range(10))
                grapevine.join(self.model, self.optimizer)
                for _ in grapevine.epochs(3):
                    for _ in loader:
                        before = self.weight()
                        self.optimizer.step()
                        if worker().batches.extra:
                            self.assertEqual(self.weight(), before)
                            scales = worker().replica.scales
                            with torch.cuda.graph(graph), mock.patch.multiple(scales, lr_scale="linear", workers=3):
                                self.optimizer.step()
                    grapevine.turn()
            before = self.weight()
            graph.replay()
            self.assertEqual(self.weight(), before + 3)


class StreamsTest(GpuTest):
    @contextlib.contextmanager
    def loop(self):
        """Yields the sidecar, and an iterator from which the first batch has been taken."""
        with self.exchanging(10, change=100.0) as sidecar:
            loader = grapevine.loader(range(10))
            grapevine.join(self.model, self.optimizer)
            next(epochs := grapevine.epochs(1))
            next(iterator := iter(loader))
            yield sidecar, iterator
            epochs.close()

    def test_weights_that_leave_under_a_prefetchers_stream_have_the_step(self):
        with self.loop() as (sidecar, iterator):
            self.optimizer.step()
            with torch.cuda.stream(copies := torch.cuda.Stream()):
                next(iterator)
                self.assertIs(torch.cuda.current_stream(), copies)
            self.assertEqual(sidecar.sent[0], 1)

    def test_so_have_those_of_a_worker_that_leaves(self):
        with self.loop() as (sidecar, _):
            self.optimizer.step()
            with torch.cuda.stream(torch.cuda.Stream()):
                worker().leave()
            self.assertEqual(sidecar.sent[0], 1)

    def test_so_has_a_state_and_the_prefetcher_does_not_wait_for_other_messages(self):
        with self.loop() as (sidecar, _), mock.patch.object(worker().transfer, "_hand_over") as hand_over:
            self.optimizer.step()
            pretended_gpu.compute(1000)
            with torch.cuda.stream(copies := torch.cuda.Stream()):
                grapevine.status()
                copies.synchronize()
                self.assertLess(copies.time, 1000)
                sidecar._answers.append({"kind": "state", "whole": True})
                grapevine.status()
            self.assertEqual(read_state(hand_over.call_args.args[1][0].map)[1]["0"][0], 1)

    def test_a_change_lies_between_the_uses_of_the_weights_by_the_default_stream(self):
        default, steps = torch.cuda.current_stream(), torch.cuda.Stream()
        for caller in (default, torch.cuda.Stream()):
            self.model[0].data.zero_()
            with self.loop():
                steps.wait_stream(default)
                with torch.cuda.stream(steps):
                    self.optimizer.step()
                default.wait_stream(steps)
                self.model[0].data.mul_(2)
                with torch.cuda.stream(caller), worker().connection.uninterrupted:
                    self.assertIs(torch.cuda.current_stream(), steps)
                    worker().replica.sync.return_buffer()
                    worker().replica.sync.add_arrived()
                self.assertEqual(self.weight(), 102)

    def test_the_weights_have_the_steps_of_all_streams(self):
        with self.loop() as (sidecar, iterator):
            for stream in (torch.cuda.Stream(), torch.cuda.Stream()):
                stream.wait_stream(torch.cuda.current_stream())
                with torch.cuda.stream(stream):
                    self.model[0].data.add_(1)
                    worker().replica.note_step()
            next(iterator)
            self.assertEqual(sidecar.sent[0], 2)

    def test_a_call_during_a_capture_waits_for_no_stream(self):
        with self.loop(), torch.cuda.stream(torch.cuda.Stream()), torch.cuda.graph(graph := torch.cuda.CUDAGraph()):
            grapevine.status()
        self.assertEqual(graph.work, [])


if __name__ == "__main__":
    unittest.main()
