"""Tests exactly what `grapevine.log` sends, against a fake sidecar and on a pretended GPU."""

import math
from unittest import mock

import numpy as np
import torch

import grapevine
import pretended_gpu
from exchanging_sidecar import worker
from fake_sidecar import SidecarTest, batches, end


def setUpModule():
    pretended_gpu.install()


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.machine = pretended_gpu.machine = pretended_gpu.Machine()

    def train(self, steps, in_step):
        model = torch.nn.Linear(1, 1)
        optimizer = torch.optim.SGD(model.parameters(), lr=1)
        with self.job(batches(*range(steps)), end(steps)) as sidecar:
            grapevine.join(model, optimizer)
            for step in grapevine.steps(steps):
                optimizer.step()
                in_step(step)
            grapevine.finish()
            grapevine.log(late=1)
        self.assertEqual(sidecar.numbers.pop("late"), [(steps, 1)])
        return sidecar.numbers

    def test_any_kind_of_number_arrives_with_its_step(self):
        numbers = self.train(2, lambda step: grapevine.log(
            integer=step, numpy=np.float32(0.5), gradient=torch.ones(1, 1, requires_grad=True) * 2,
            flag=torch.tensor(True), nan=math.nan, **{"<b>\n\udc80": 1}))
        self.assertEqual(numbers, {"integer": [(0, 0), (1, 1)], "numpy": [(0, 0.5), (1, 0.5)],
                                   "gradient": [(0, 2), (1, 2)], "flag": [(0, 1), (1, 1)],
                                   "nan": [(0, None), (1, None)], "<b>\n?": [(0, 1), (1, 1)]})

    def test_what_is_no_number_is_left_out_with_a_warning(self):
        for value in ("text", None, [1], 1j, torch.ones(2), torch.ones(2, device="cuda"),
                      torch.ones((), dtype=torch.complex64)):
            with self.assertWarnsRegex(UserWarning, "logged as odd is left out"):
                self.assertEqual(self.train(1, lambda _, value=value: grapevine.log(odd=value, loss=1)),
                                 {"loss": [(0, 1)]})

    def test_tensors_on_a_gpu_arrive_without_a_wait_even_if_their_memory_is_reused(self):
        tensors = {f"n{number}": torch.zeros((), device="cuda") for number in range(10)}
        waits = []

        def in_step(step):
            for each in tensors.values():
                each.fill_(step)
            pretended_gpu.compute(0.001)
            grapevine.log(**tensors)
            waits.append(dict(self.machine.waits))

        with mock.patch("grapevine._sidecar.numbers._SECONDS", 0), mock.patch("pretended_gpu.MOST_PENDING", 10**6):
            numbers = self.train(150, in_step)
        self.assertEqual(waits, 150 * [{}])
        self.assertEqual(numbers, {name: [(step, step) for step in range(150)] for name in tensors})

    def test_a_step_is_not_complete_while_one_of_its_numbers_is_unsent(self):
        found = []

        def in_step(step):
            if step in (0, 2):
                grapevine.log(loss=1)
            found.append(worker().replica.numbers.report()["logged_before"])

        with mock.patch("grapevine._sidecar.numbers._SECONDS", 1e9):
            self.train(5, in_step)
        self.assertEqual(found, [0, 1, 2, 2, 2])
