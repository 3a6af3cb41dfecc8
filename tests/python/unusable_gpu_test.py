# labels: slow each_change also_oldest
"""Tests that a script fails if it was given a GPU that it cannot use, instead of training on the CPU."""

import os
import pathlib
import tempfile
import unittest
from unittest import mock

import torch

import old_driver
from grapevine import Unsupported
from grapevine._job import gpus
from runs import RunTest

ASSIGNED = {"GRAPEVINE_ASSIGNED_GPUS": "0"}
REQUESTED = {"GRAPEVINE_GPU": "nvidia.com/gpu"}
AMD = {**ASSIGNED, "HIP_VISIBLE_DEVICES": "0", "CUDA_VISIBLE_DEVICES": "0"}


class CheckTest(unittest.TestCase):
    def refusal(self, environment, cuda="13.0", hip=None, driver=12080, number="570.86.15", available=False,
                device="/dev/null"):
        """Without its first and last part."""
        with (tempfile.TemporaryDirectory() as folder, mock.patch.dict(os.environ, environment, clear=True),
              mock.patch.multiple(torch.version, cuda=cuda, hip=hip), mock.patch.object(torch, "__version__", "2.11"),
              mock.patch.object(torch.accelerator, "is_available", lambda: available),
              mock.patch.multiple(gpus, _cuda_of_driver=lambda: driver, _DRIVER_FILE=pathlib.Path(folder, "version"),
                                  _DEVICE_FILE=pathlib.Path(device))):
            if number:
                gpus._DRIVER_FILE.write_text(number + "\n")
            try:
                return gpus.check_gpu_is_usable()
            except Unsupported as error:
                return str(error).partition(": ")[2].rpartition("; ")[0]

    def test_names_the_driver_that_it_has_and_the_one_that_it_needs(self):
        needs = "PyTorch 2.11 needs NVIDIA driver 580 (CUDA 13.0) or newer"
        for given in (ASSIGNED, REQUESTED, {"CUDA_VISIBLE_DEVICES": "3"}):
            self.assertEqual(self.refusal(given), f"{needs}, got 570.86.15 (CUDA 12.8)")
        self.assertEqual(self.refusal(ASSIGNED, number=""), f"{needs}, got an older one (CUDA 12.8)")
        self.assertEqual(self.refusal(ASSIGNED, driver=0), f"{needs}, but finds no driver")
        self.assertEqual(self.refusal(ASSIGNED, cuda="14.1", driver=13000, number="580.65"),
                         "PyTorch 2.11 needs an NVIDIA driver for CUDA 14.0 or newer, got 580.65 (CUDA 13.0)")

    def test_does_not_blame_a_driver_that_is_new_enough(self):
        self.assertEqual(self.refusal(ASSIGNED, cuda="12.9"),
                         "PyTorch 2.11 finds none, although the driver is new enough (CUDA 12.8)")

    def test_a_requested_gpu_needs_a_pytorch_for_gpus(self):
        self.assertEqual(self.refusal(REQUESTED, cuda=None), "PyTorch 2.11 is built for CPUs only")

    def test_a_gpu_that_the_node_merely_has_counts_if_pytorch_is_built_for_it(self):
        self.assertIsNone(self.refusal(ASSIGNED, cuda=None))
        self.assertIsNone(self.refusal(AMD))
        self.assertEqual(self.refusal(AMD, cuda=None, hip="7.0"), "PyTorch 2.11 finds none")

    def test_a_claim_or_a_variable_counts_only_where_there_is_a_gpu(self):
        for given in ({"GRAPEVINE_GPU": "a claim"}, {"CUDA_VISIBLE_DEVICES": "0"}):
            self.assertIn("needs NVIDIA driver", self.refusal(given))
            self.assertIsNone(self.refusal(given, device="/dev/none"))

    def test_accepts_a_gpu_that_works_none_and_one_that_is_hidden(self):
        self.assertIsNone(self.refusal(REQUESTED, available=True))
        self.assertIsNone(self.refusal({}))
        for hidden in ("", "-1", "-1,0", "NoDevFiles", "none"):
            self.assertIsNone(self.refusal({**ASSIGNED, **REQUESTED, "CUDA_VISIBLE_DEVICES": hidden}))


class JobTest(RunTest):
    def test_a_job_with_an_old_driver_fails_before_it_trains(self):
        report = self.run_script("digits.py", "--workers", "2", status=1, CUDA_VISIBLE_DEVICES="0",
                                 LD_LIBRARY_PATH=old_driver.make(self.folder))
        self.assertRegex(report["message"], r"needs NVIDIA driver 580 \(CUDA 13.0\) or newer, got .* \(CUDA 12.8\); "
                         "to train on the CPU, set CUDA_VISIBLE_DEVICES=-1")
        self.assertEqual(report["samples"], 0)

    def test_the_remedy_works_and_the_first_lines_name_the_cpu(self):
        self.run_script("digits.py", "--workers", "1", CUDA_VISIBLE_DEVICES="-1",
                        LD_LIBRARY_PATH=old_driver.make(self.folder))
        self.assertIn("joined: seed, on the CPU\n", (self.folder / "output").read_text())


if __name__ == "__main__":
    unittest.main()
