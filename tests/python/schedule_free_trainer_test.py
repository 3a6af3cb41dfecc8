# labels: slow frameworks two_cores
"""Tests that schedule-free AdamW under Hugging Face's Trainer learns as much in a job as with DDP."""

import os
import subprocess
import sys
import unittest

from runs import SCRIPTS, RunTest


class Test(RunTest):
    def test_two_workers_reach_the_loss_of_two_processes_of_ddp(self):
        ended = subprocess.run(
            [sys.executable, "-m", "torch.distributed.run", "--nproc-per-node", "2", "--rdzv-backend", "c10d",
             "--rdzv-endpoint", "127.0.0.1:0", "--local-addr", "127.0.0.1", SCRIPTS / "schedule_free_trainer.py"],
            cwd=self.folder, capture_output=True, text=True, timeout=600,
            env={**os.environ, "SAVED": "saved", "TRAINED": str(self.folder)})
        self.assertEqual(ended.returncode, 0, ended.stderr)
        report = self.run_script("schedule_free_trainer.py", "--workers", "2", through=["-m", "grapevine"],
                                 compiler=True, MEMBERS="2")
        ddp, job = map(float, self.saved())
        print(f"loss with DDP {ddp:.4f}, in a job {job:.4f}; samples", [m["samples"] for m in report["per_member"]])
        self.assertEqual([member["samples"] > 0 for member in report["per_member"]], [True, True])
        self.assertLess(job, 1.02 * ddp)
        self.assertAlmostEqual(report["loss"], job, places=4)


if __name__ == "__main__":
    unittest.main()
