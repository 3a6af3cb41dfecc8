# labels: slow two_cores
"""Tests that a worker may be several processes, as torchrun starts them."""

import os
import subprocess
import sys
import unittest

import torch

from fsdp_test import ShardedTest
from runs import SAMPLES, SCRIPTS


class Test(ShardedTest):
    def torchrun(self, ranks, script, **environment):
        ended = subprocess.run([sys.executable, "-m", "torch.distributed.run", "--standalone", "--nproc-per-node",
                                str(ranks), script], cwd=self.folder, env={**os.environ, **environment}, timeout=600,
                               text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(ended.returncode, 0, ended.stdout)
        return ended.stdout

    def test_ranks_share_out_the_batches_of_a_distributed_sampler(self):
        report = self.run_sizes(["ddp:2:10", "plain:1:10"], EPOCHS="8", SHARE="sampler")
        self.assertEqual(self.trained(8), 8 * SAMPLES * [1])
        self.check_model(report)

    def test_ranks_that_shuffle_by_their_own_seeds_have_different_batches(self):
        self.run_sizes(["ddp:2:10"], EPOCHS="1", SHARE="seeds")
        (file,) = (self.folder / "trained").iterdir()
        self.assertGreater(len(file.read_text().splitlines()), 1.9 * SAMPLES)

    def test_workers_have_batches_of_their_own(self):
        report = self.run_sizes(["plain:1:8", "plain:1:48", "plain:1:128"], EPOCHS="20", LOADERS="1")
        self.assertEqual(report["samples"], 20 * SAMPLES)
        self.assertEqual(self.trained(20), 20 * SAMPLES * [1])
        self.check_model(report)

    def test_a_worker_of_another_size_goes_on_from_a_checkpoint(self):
        first = self.run_sizes(["fsdp:2:16"], EPOCHS="2")
        (self.folder / "saved").unlink()
        report = self.run_sizes(["fsdp:3:6"], "--resume", first["uid"], EPOCHS="4")
        self.assertEqual(self.trained(4), 4 * SAMPLES * [1])
        self.assertGreaterEqual(self.began()[1]["steps"], 2 * SAMPLES // 32)
        self.check_model(report)

    def test_ranks_leave_together_whoever_gets_the_signal(self):
        for fault in ("notice", "term"):  # torchrun, or one rank
            with self.subTest(fault):
                self.setUp()
                report = self.run_sizes(["fsdp:2:16", "plain:1:16"], EPOCHS="8", FAULT=fault, MEMBERS="3",
                                        LOADERS="1")
                self.assertEqual((report["members"]["joined"], report["members"]["lost"]), (3, 0))
                self.assertNotIn("DataLoader", (self.folder / "output").read_text())
                self.assertEqual(self.trained(8), 8 * SAMPLES * [1])
                self.check_model(report)

    def test_a_worker_whose_rank_dies_is_replaced(self):
        report = self.run_sizes(["fsdp:2:16", "plain:1:16"], EPOCHS="8", FAULT="kill", MEMBERS="3")
        self.assertEqual(report["members"]["joined"], 3)
        self.assertGreater(self.began()[-1]["steps"], 0)
        self.trained(8)
        self.check_model(report)

    def test_ranks_that_exit_right_after_a_collective_run_the_end_of_their_script_once(self):
        self.run_sizes(["ddp:2:2"], script="last_collective.py")
        self.assertEqual(sorted(self.saved()), ["0", "1"])

    def test_the_job_names_the_error_of_any_rank(self):
        report = self.run_sizes(["ddp:2:16"], "--set", "failurePolicy.maxRestarts=0", status=1, EPOCHS="8",
                                FAULT="raise")
        self.assertIn("a broken sample", (self.folder / "output").read_text(), report)

    def test_without_a_job_each_rank_has_its_own_samples(self):
        output = self.torchrun(2, SCRIPTS / "sharded.py", KIND="fsdp", BATCH="20", EPOCHS="3",
                               SAVED=str(self.folder / "saved"), TRAINED=str(self.folder / "trained"))
        self.assertEqual(self.trained(3), 3 * SAMPLES * [1])
        self.assertEqual(output.count("accuracy 0."), 1)

    def test_without_a_job_ranks_may_exit_right_after_a_collective(self):
        self.torchrun(2, SCRIPTS / "last_collective.py", SAVED=str(self.folder / "saved"))
        self.assertEqual(sorted(self.saved()), ["0", "1"])

    def test_each_way_to_shard_fits_the_buffer_and_the_state(self):
        self.torchrun(4, SCRIPTS / "parts.py", GRAPEVINE_WORKER="true", GRAPEVINE_POD=str(self.folder))

    def test_the_example(self):
        (self.folder / "text").write_text(400 * "gossip ")
        report = self.run_sizes(["fsdp:2:16"], script=SCRIPTS.parents[2] / "examples/pytorch/fsdp.py",
                                arguments=["text"])
        self.assertLess(report["loss"], 1.5)  # of 1.9 by guessing
        self.assertEqual(torch.load(self.folder / "fsdp.pt")["out.weight"].shape, (256, 128))


if __name__ == "__main__":
    unittest.main()
