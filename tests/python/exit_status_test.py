# labels: slow two_cores
"""Tests that a script exits with 0 only from a complete job, and that the job takes no other status for a failure."""

import unittest

import runs

# As `sh -c 'COMMAND && upload'`. It notes the command's status.
WRAPPER = """import subprocess, sys
status = subprocess.call([sys.executable, *sys.argv[1:]])
print(status, file=open("statuses", "a"))
sys.exit(status)"""
TORCHRUN = ("-m", "torch.distributed.run", "--standalone", "--nproc-per-node", "2")


class Test(runs.RunTest):
    def statuses(self, how, status=0, launcher=()):
        """The run may end a released worker that is slow to exit, which then notes none."""
        report = self.run_script("cut_short.py", "--name", "cut", "--workers", "2", "--output", "all", "--set",
                                 "failurePolicy.maxRestarts=0", through=("-c", WRAPPER, *launcher), status=status,
                                 compiler=bool(launcher), HOW=how, PROGRAM=str(runs.GRAPEVINE))
        self.assertEqual((report["state"], report["warning"]), ("Stopped" if status else "Succeeded", ""))
        self.assertIsNotNone(report["final_checkpoint"])
        self.assertNotRegex((self.folder / "errors").read_text(), "Traceback|has failed")
        return {int(each) for each in (self.folder / "statuses").read_text().split()}

    def test_all_scripts_of_a_complete_job_exit_with_0(self):
        self.assertEqual(self.statuses("complete"), {0})

    def test_all_scripts_of_a_stopped_job_exit_with_130(self):
        self.assertEqual(self.statuses("interrupt", status=130), {130})

    def test_a_script_that_gets_sigterm_exits_with_143_and_is_replaced(self):
        self.assertEqual(self.statuses("sigterm"), {0, 143})

    def test_torchrun_lets_all_ranks_of_a_stopped_job_save(self):
        self.assertEqual(self.statuses("interrupt", status=130, launcher=TORCHRUN), {1})
        self.assertEqual(self.saved(), ["saved"])

    def test_a_worker_under_torchrun_that_leaves_has_not_failed(self):
        self.assertEqual(self.statuses("sigterm", launcher=TORCHRUN), {0, 1})


if __name__ == "__main__":
    unittest.main()
