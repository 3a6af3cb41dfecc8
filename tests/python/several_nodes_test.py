# labels: slow each_change
"""`grapevine run --listen` and `grapevine join` on the loopback address: several jobs, tokens and containers."""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
import unittest

from runs import GRAPEVINE, QUICK, RunTest

SCRIPT = """\
import os, pathlib, time
import torch
import grapevine

model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
loader = grapevine.loader(torch.rand(10000, 1), batch_size=2)
grapevine.join(model, optimizer)
print(os.environ)
for _ in grapevine.epochs(1):
    for step, batch in enumerate(loader):
        time.sleep(0.05)
        optimizer.zero_grad()
        model(batch).square().mean().backward()
        optimizer.step()
        if step >= 20 and grapevine.status().exchanges > 0:
            pathlib.Path("trained", os.environ["GRAPEVINE_POD"]).touch()
grapevine.finish()
"""
IDLE = ("sh", "-c", "env; exec sleep 600")
TWO = ("--set", "script.worldSize=2")
USER_NAMESPACE = ("unshare", "--user", "--map-root-user")
CONTAINER = (*USER_NAMESPACE, "--pid", "--fork", "--mount-proc",
             "sh", "-ec", 'mount -t tmpfs none "$TMPDIR"; "$@"; exit', "sh")


def until(condition, describe):
    deadline = time.monotonic() + 120
    while not (found := condition()):
        assert time.monotonic() < deadline, describe()
        time.sleep(0.05)
    return found


class Program:
    def __init__(self, arguments, output, **options):
        self.file = output
        with output.open("w") as file:
            self.process = subprocess.Popen([GRAPEVINE, *arguments], stdin=subprocess.DEVNULL, stdout=file,
                                            stderr=subprocess.STDOUT, **options)

    def output(self):
        return self.file.read_text()

    def prints(self, pattern):
        until(lambda: self.process.poll() is not None or re.search(pattern, self.output()), self.output)
        found = re.search(pattern, self.output())
        assert found, f"no '{pattern}' in\n{self.output()}"
        return found

    def exits_with(self, status):
        assert self.process.wait(120) == status, f"exit status {self.process.returncode}:\n{self.output()}"

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)
        self.exits_with(130)

    def kill(self):
        self.process.kill()
        self.process.wait()


class NodesTest(RunTest):
    def setUp(self):
        super().setUp()
        self.programs = []
        (self.folder / "tmp").mkdir()

    def start(self, *arguments, **variables):
        environment = {**os.environ, "HOME": str(self.folder), "TMPDIR": str(self.folder / "tmp"),
                       "PYTHONPATH": f"{QUICK}:{os.environ['PYTHONPATH']}", **variables}
        program = Program(arguments, self.folder / f"{len(self.programs)}.out", cwd=self.folder, env=environment)
        self.programs.append(program)
        self.addCleanup(program.kill)
        return program

    def start_head(self, *arguments, **variables):
        head = self.start("run", "--listen", "127.0.0.1:0", *arguments, **variables)
        hint = head.prints(r"grapevine join (\S+) --token TOKEN; the token is in (\S+)")
        head.address, head.token_file = hint.groups()
        head.token = pathlib.Path(head.token_file).read_text().split()[-1]
        head.uid = head.prints(r"--resume (\S+)")[1]
        return head

    def idle_head(self, *arguments, **variables):
        """Its workers only print their environment."""
        return self.start_head("--workers", "0", *TWO, *arguments, "--", *IDLE, **variables)

    def assert_joins(self, head, node):
        self.assertEqual(node.prints(r"joined \S+ at (\S+)")[1], head.address)
        node.interrupt()


class FirstWeightsTest(NodesTest):
    def test_a_script_on_another_node_learns_the_checkpoint_of_from(self):
        file = self.run_script("logs_numbers.py", "--name", "first", arguments=["2"])["final_checkpoint"]
        head = self.idle_head("--from", "first")
        node = self.start("join", "--output", "all")
        self.assertEqual(pathlib.Path(node.prints(r"GRAPEVINE_FROM=(\S+)")[1]).read_bytes(),
                         pathlib.Path(file).read_bytes())
        node.interrupt()
        head.interrupt()

    def test_a_job_without_checkpoints_names_the_source_and_not_its_temporary_folder(self):
        file = self.run_script("logs_numbers.py", "--name", "first", arguments=["2"])["final_checkpoint"]
        head = self.idle_head("--from", "first", "--set", "checkpoint.path=")
        node = self.start("join", "--output", "all")
        self.assertEqual(node.prints(r"GRAPEVINE_FROM=(\S+)")[1], file)
        node.interrupt()
        head.interrupt()


class WorldSizeTest(NodesTest):
    def world_size(self, head):
        head.kill()
        return int((self.folder / "checkpoints" / head.uid / "world-size").read_text())

    def test_a_head_that_cannot_know_it_is_refused_and_leaves_no_run(self):
        batch_script = {"SLURM_JOB_ID": "7", "SLURM_NTASKS": "4"}
        for workers, variables in ("4", {}), ("4", batch_script), ("0", {**batch_script, "SLURM_STEP_NUM_TASKS": "1"}):
            head = self.start("run", "--listen", "127.0.0.1:0", "--workers", workers, "--", *IDLE, **variables)
            head.exits_with(2)
            self.assertIn("pass --set script.worldSize=N", head.output())
            self.assertEqual(list(self.folder.glob("checkpoints/*")), [])

    def test_srun_gives_the_workers_of_all_its_tasks(self):
        for tasks in 1, 4:
            head = self.start_head("--workers", "2", "--", *IDLE, SLURM_JOB_ID="7", SLURM_STEP_NUM_TASKS=str(tasks))
            self.assertEqual(self.world_size(head), 2 * tasks)

    def test_a_resumed_head_keeps_it_also_without_a_checkpoint(self):
        first = self.start_head("--workers", "1", "--set", "script.worldSize=16", "--", *IDLE)
        self.assertEqual(self.world_size(first), 16)
        self.assertEqual(self.world_size(self.start_head("--workers", "1", "--resume", first.uid, "--", *IDLE)), 16)


class ChoiceOfHeadTest(NodesTest):
    def test_two_jobs_of_one_folder_keep_their_nodes(self):
        first = self.idle_head(SLURM_JOB_ID="7")
        early = self.start("join", "--run", "8", "--wait")
        early.prints("waiting for the run")
        second = self.idle_head(SLURM_JOB_ID="8")
        self.assert_joins(second, early)
        self.assert_joins(first, self.start("join", "--run", "7"))
        self.assert_joins(first, self.start("join", "--run", first.uid))

        unnamed = self.start("join", "--wait")
        unnamed.exits_with(2)
        self.assertCountEqual(re.findall(r"--run (\S+)", unnamed.output()), [first.uid, second.uid])
        self.start("join", "--run", "").exits_with(2)

        second.interrupt()
        late = self.start("join", "--run", "8")
        late.exits_with(1)
        self.assertIn("found no head with the UID or the Slurm job id 8", late.output())
        self.assert_joins(first, self.start("join"))
        first.interrupt()
        self.assertEqual(list(self.folder.glob(".grapevine/*")), [])

    def test_a_crashed_head_blocks_no_other_and_is_found_when_it_is_resumed(self):
        crashed = self.idle_head(SLURM_JOB_ID="7")
        node = self.start("join", "--run", "7")
        node.prints("has started")
        crashed.kill()
        other = self.idle_head()
        self.assert_joins(other, self.start("join"))
        self.start("join", "--run", "7").exits_with(1)

        resumed = self.start("run", "--listen", "127.0.0.2:0", "--workers", "0", "--resume", crashed.uid,
                             "--", *IDLE, SLURM_JOB_ID="9")
        resumed.address = resumed.prints(r"grapevine join (\S+) --token")[1]
        node.prints(f"joined sh at {resumed.address}")
        for name in ("7", "9"):
            self.assert_joins(resumed, self.start("join", "--run", name))

    def test_the_token_comes_from_a_file_or_a_variable(self):
        head = self.idle_head()
        (self.folder / "token").write_text(head.token + "\n")
        self.assert_joins(head, self.start("join", head.address, "--token-file", "token", GRAPEVINE_JOIN_TOKEN="x"))
        self.assert_joins(head, self.start("join", "--token-file", head.token_file))
        node = self.start("join", head.address, "--output", "all", GRAPEVINE_JOIN_TOKEN=head.token)
        node.prints("GRAPEVINE_HUB=")
        self.assert_joins(head, node)
        self.assertNotIn(head.token, node.output())
        for variables, cause in (({}, "an address requires the head's token"),
                                 ({"GRAPEVINE_JOIN_TOKEN": "x"}, "GRAPEVINE_JOIN_TOKEN must be the 32 digits")):
            refused = self.start("join", head.address, **variables)
            refused.exits_with(2)
            self.assertIn(cause, refused.output())
        refused = self.start("join", "--token-file", "token")
        refused.exits_with(2)
        self.assertIn("a token requires the head's address", refused.output())


class SlurmTest(NodesTest):
    JOB = {"SLURM_JOB_ID": "7", "SLURMD_NODENAME": "n1", "SLURM_JOB_START_TIME": "1"}

    def test_a_requeued_head_is_found_and_takes_no_run_with_another_report(self):
        self.idle_head("--report", "first.json", **self.JOB).interrupt()
        crashed = self.idle_head("--report", "second.json", **self.JOB)
        crashed.kill()
        again = self.idle_head("--report", "second.json", **self.JOB, SLURM_RESTART_COUNT="1", SEED="2")
        self.assertEqual(again.uid, crashed.uid)
        again.prints(f"resuming {crashed.uid}, which was started with other values of SEED\n")
        self.assert_joins(again, self.start("join", "--run", "7"))

    def test_a_requeued_sweep_resumes_on_nodes_without_a_home_folder(self):
        def uid_of(seed, **variables):
            run = self.start("run", "--workers", "1", "--", "sleep", "600", **self.JOB, HOME="/dev/null", SEED=seed,
                             **variables)
            uid = run.prints(r"checkpoints/(\S+)/logs")[1]
            run.kill()
            return uid

        first, second = uid_of("1"), uid_of("2")
        self.assertEqual([uid_of(seed, SLURM_RESTART_COUNT="1") for seed in ("2", "1")], [second, first])

    def test_a_requeued_run_is_found_by_its_name_and_records_no_environment(self):
        self.idle_head("--requeue-name", "1", **self.JOB).kill()
        second = self.idle_head("--requeue-name", "2", **self.JOB)
        second.kill()
        self.assertEqual(self.idle_head("--requeue-name", "2", **self.JOB, SLURM_RESTART_COUNT="1").uid, second.uid)
        records = [json.loads(file.read_text()) for file in self.folder.glob("checkpoints/*/slurm-*.json")]
        self.assertEqual([set(each["variables"]) for each in records], [{"spec", "--events", "--report"}] * 3)
        self.assertNotIn("PATH", str(records))
        self.start("run", "--requeue-name", "", "--", "true").exits_with(2)

    def test_a_command_in_the_shell_of_srun_has_the_gpus_of_all_tasks(self):
        step = {"SLURM_JOB_ID": "7", "SLURM_STEP_NUM_TASKS": "2", "SLURM_STEP_TASKS_PER_NODE": "2",
                "SLURM_PTY_PORT": "1", "CUDA_VISIBLE_DEVICES": "0,1"}
        notes = self.folder / "gpus"
        (self.folder / "note.sh").write_text("echo $CUDA_VISIBLE_DEVICES >>gpus; until [ $(wc -l <gpus) -gt 1 ]; do "
                                             "sleep 0.1; done; exit 1")
        controller, terminal = os.openpty()
        self.addCleanup(os.close, controller)
        self.addCleanup(os.close, terminal)
        for launcher, expected in ((("--ctty", "sh", "-mc"), ["0", "1"]), (("sh", "-c"), ["0"])):
            notes.write_text("")
            subprocess.run(["setsid", "--wait", *launcher, '"$0" run --workers 2 -- sh note.sh </dev/null; exit',
                            GRAPEVINE], stdin=terminal, stdout=subprocess.DEVNULL, stderr=terminal, cwd=self.folder,
                           env={**os.environ, **step}, timeout=120, check=False)
            self.assertEqual(sorted(set(notes.read_text().split())), expected)


class ContainerTest(NodesTest):
    def setUp(self):
        super().setUp()
        tried = subprocess.run([*CONTAINER, "true"], env={**os.environ, "TMPDIR": str(self.folder / "tmp")},
                               capture_output=True, text=True)
        if tried.returncode != 0:
            self.skipTest(f"cannot create user and PID namespaces: {tried.stderr.strip()}")
        (self.folder / "train.py").write_text(SCRIPT)

    def logs(self):
        return "".join(log.read_text() for log in self.folder.rglob("*.log"))

    def wait_for_training(self, head):
        until(lambda: head.process.poll() is not None or len(list(self.folder.glob("trained/*"))) == 2, self.logs)
        self.assertIsNone(head.process.poll(), head.output())

    def scripts(self):
        """The processes that run train.py."""
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                if (process / "cwd").readlink() == self.folder and \
                        (process / "cmdline").read_text() == f"{sys.executable}\0train.py\0":
                    yield int(process.name)
            except OSError:
                continue

    def test_workers_stay_for_the_final_checkpoint_when_all_get_sigterm(self):
        head = self.start_head("--workers", "2", *TWO, "--report", "report.json",
                               "--", *USER_NAMESPACE, sys.executable, "train.py", SLURM_JOB_ID="7")
        self.wait_for_training(head)
        scripts = list(self.scripts())
        self.assertEqual(len(scripts), 2)
        for process in (*scripts, head.process.pid):
            os.kill(process, signal.SIGTERM)
        head.exits_with(130)
        report = json.loads((self.folder / "report.json").read_text())
        self.assertTrue(report["final_checkpoint"], head.output())
        self.assertEqual(report["members"]["lost"], 0)
        self.assertEqual(report["settled_by"], "tree", "both workers are in the final average")
        self.assertGreater(report["exchanges"]["completed"], 0)
        self.assertNotIn("cannot open a direct link", self.logs())

    def test_workers_of_both_nodes_authenticate_and_leave_no_token(self):
        head = self.start_head("--workers", "1", *TWO, "--report", "report.json",
                               "--", *CONTAINER, sys.executable, "train.py")
        node = self.start("join", head.address, GRAPEVINE_JOIN_TOKEN=head.token)
        self.wait_for_training(head)
        head.interrupt()
        node.exits_with(130)
        self.assertGreater(json.loads((self.folder / "report.json").read_text())["exchanges"]["completed"], 0)
        self.assertEqual([file.name for file in self.folder.rglob("*")
                          if file.is_file() and head.token.encode() in file.read_bytes()], ["machines.json"])


if __name__ == "__main__":
    unittest.main()
