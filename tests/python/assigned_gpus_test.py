"""Tests the warning of a worker whose launcher has replaced its GPUs, against a fake sidecar."""

import os
import unittest
import warnings
from unittest import mock

import torch

from exchanging_sidecar import ExchangeTest, network


class Test(ExchangeTest):
    def warnings(self, assigned, cuda, **others):
        model, reasons = network(), []
        with (mock.patch.dict(os.environ, GRAPEVINE_ASSIGNED_GPUS=assigned, CUDA_VISIBLE_DEVICES=cuda, **others),
              mock.patch("grapevine._job.worker.check_gpu_is_usable"), warnings.catch_warnings()):
            warnings.simplefilter("ignore")
            self.train(model, torch.optim.SGD(model.parameters()), 1, warnings=reasons)
        return reasons

    def test_a_gpu_that_was_not_assigned(self):
        for visible in ("0,1", "2,3,4", "23"):
            self.assertEqual(self.warnings("2,3", visible), ["GpusReplaced"], visible)

    def test_a_script_may_choose_among_its_gpus_or_use_none(self):
        for visible in ("2,3", "3, 2", "3", "", "-1"):
            self.assertEqual(self.warnings("2,3", visible), [], visible)

    def test_without_an_assignment_any_gpu_is_right(self):
        self.assertEqual(self.warnings("", "0,1"), [])

    def test_with_rocm_the_variable_of_hip_counts(self):
        with mock.patch("grapevine._job.gpus.torch") as rocm:
            rocm.version.hip = "6.4"
            self.assertEqual(self.warnings("2", "0", HIP_VISIBLE_DEVICES="2"), [])
            self.assertEqual(self.warnings("2", "2", HIP_VISIBLE_DEVICES="0"), ["GpusReplaced"])


if __name__ == "__main__":
    unittest.main()
