"""The scripts of docs/guides/slurm.md on a real Slurm, whose nodes are machines of lab.py with made-up GPUs."""

import json
import os
import pathlib
import re
import shutil
import subprocess

from lab import ROOT, WORK, LabTest, sh, until

ONE_JOB, ARRAY = re.findall(r"^```bash\n(.*?)^```", (ROOT / "docs/guides/slurm.md").read_text(), re.M | re.S)
SMALL_JOB = ONE_JOB.replace("--listen", "--listen --workers 1 --set checkpoint.everySeconds=2")

CONFIG = f"""
ClusterName=lab
SlurmctldHost=head(10.0.0.1)
SlurmUser=root
AuthInfo=socket={WORK}/slurm/munge,cred_expire=5
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=pmi2
MailProg=/bin/true
SlurmctldPidFile={WORK}/slurm/head.pid
SlurmdPidFile={WORK}/slurm/%n.pid
SlurmdSpoolDir={WORK}/slurm/%n
StateSaveLocation={WORK}/slurm/state
SlurmdParameters=config_overrides
SchedulerParameters=sched_interval=1,batch_sched_delay=0,bf_interval=1
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
GresTypes=gpu
PreemptType=preempt/partition_prio
PreemptMode=REQUEUE
NodeName=n1 NodeAddr=10.0.0.2 CPUs=4 Gres=gpu:4 Weight=1
NodeName=n2 NodeAddr=10.0.0.3 CPUs=4 Gres=gpu:2 Weight=2
NodeName=n3 NodeAddr=10.0.0.4 CPUs=4 Gres=gpu:2 Weight=3
PartitionName=main Nodes=n[1-3] Default=YES PriorityTier=1 PreemptMode=OFF
PartitionName=preempt Nodes=n[2-3] PriorityTier=1 GraceTime=15
PartitionName=urgent Nodes=n[1-3] PriorityTier=10
"""
GPUS = """
NodeName=n[1-3] Name=gpu File=/dev/null
NodeName=n[1-3] Name=gpu File=/dev/zero
NodeName=n1 Name=gpu File=/dev/full
NodeName=n1 Name=gpu File=/dev/random
"""
# A worker that is restarted while Slurm kills its step writes the same line again. PMI_SIZE must be unset.
NOTE = """
echo $SLURMD_NODENAME:$CUDA_VISIBLE_DEVICES${PMI_SIZE:+:PMI} $SLURM_PROCID ${GRAPEVINE_POD%-*} >>workers
exec sleep 600
"""
# As the first process, which has to wait for orphans.
DAEMON = ("sh", "-c", '"$@" & wait', "sh")


def variable(pid, name):
    return re.search(f"(?:^|\0){name}=([^\0]*)", pathlib.Path(f"/proc/{pid}/environ").read_text())[1]


class SlurmTest(LabTest):
    def setUp(self):
        super().setUp()
        self.home = self.folder()
        own = self.home / "slurm"
        own.mkdir()
        (own / "slurm.conf").write_text(CONFIG)
        (own / "gres.conf").write_text(GPUS)
        (own / "key").write_bytes(os.urandom(32))
        (own / "hosts").write_text("127.0.0.1 localhost\n10.0.0.1 head\n10.0.0.2 n1\n10.0.0.3 n2\n10.0.0.4 n3\n")
        sh(f"mount --bind {own}/hosts /etc/hosts")
        self.addCleanup(sh, "umount /etc/hosts")
        os.environ["SLURM_CONF"] = f"{WORK}/slurm/slurm.conf"
        shutil.copy(ROOT / "tests/machines/counted.py", self.home / "train.py")

        self.head, *self.nodes = (self.machine(name, self.home) for name in ("head", "n1", "n2", "n3"))
        files = {"socket": "munge", "key-file": "key", "pid-file": "munge.pid", "seed-file": "seed"}
        self.head.start("munged", "--foreground", "--force", *(f"--{k}={WORK}/slurm/{v}" for k, v in files.items()))
        until((own / "munge").exists, lambda: "munged")
        controller = self.head.start(*DAEMON, "slurmctld", "-D")
        self.daemons = {node: node.start(*DAEMON, "slurmd", "-D") for node in self.nodes}
        until(lambda: self.call("sinfo", "-h", "-p", "main", "-o", "%t %D") == "idle 3",
              lambda: "\n".join(daemon.said() for daemon in (controller, *self.daemons.values())))

    def call(self, *command):
        program = self.head.start(*command)
        program.ends_with(0)
        return program.said().strip()

    def output(self):
        return "\n".join(file.read_text() for file in sorted(self.home.glob("slurm-*.out")))

    def await_output(self, pattern, times=1):
        until(lambda: len(re.findall(pattern, self.output())) >= times, lambda: f"'{pattern}' in\n{self.output()}")

    def finish(self):
        """Returns the samples that were trained on."""
        (self.home / "hurry").touch()
        self.await_output("train Succeeded: ")
        self.await_empty_queue()
        self.assertNotIn("warning", self.output())
        return self.samples()

    def samples(self):
        return sorted(int(number) for notes in self.home.glob("samples-*") for number in notes.read_text().split())

    def submit(self, script):
        (self.home / "train.sbatch").write_text(script)
        self.call("sbatch", "train.sbatch")

    def await_empty_queue(self):
        until(lambda: not self.call("squeue", "-h"), lambda: f"the end of all jobs:\n{self.output()}")

    def fail_node(self, node):
        """Its processes end without a word. Slurm is told at once what it would notice after SlurmdTimeout."""
        node.set_link("down")
        self.daemons[node].kill()
        self.call("scontrol", "update", f"node={node.name}", "state=down", "reason=test")

    def await_checkpoint(self):
        until(lambda: list(self.home.glob("checkpoints/*/*.safetensors")), self.output)

    def assert_resumed(self):
        self.await_output("Slurm has requeued this job; resuming ")
        self.finish()
        [folder] = self.home.glob("checkpoints/*")
        self.assertIn(f"resuming {folder.name}", self.output())
        self.assertEqual(self.output().count("joined: seed"), 1, self.output())
        self.assertIn("joined: checkpoint", self.output())

    def workers_of(self, options, command, count):
        """Returns the node and the GPUs of each worker."""
        (self.home / "note.sh").write_text(NOTE)
        notes = self.home / "workers"
        notes.write_text("")
        step = self.head.start("srun", *options.split(), "grapevine", *command.split())
        until(lambda: len(notes.read_text().splitlines()) >= count, step.said)
        self.call("scancel", "--signal=KILL", "--name=grapevine")
        self.await_empty_queue()
        return " ".join(sorted(line.split()[0] for line in set(notes.read_text().splitlines())))

    def test_tasks_divide_the_gpus_that_are_not_bound(self):
        one_each = "n1:0 n1:1 n1:2 n1:3"
        for options, flags, expected in (
                ("-w n1 --ntasks-per-node=4 --gres=gpu:4", "--listen", one_each),
                ("-w n1 -n4 --gres=gpu:4", "", one_each),
                ("-w n1 -n2 --gres=gpu:4", "--listen --workers 1", "n1:0 n1:2"),
                ("-w n1 -n2 --gres=gpu:4", "--listen --gpus-per-worker 2", "n1:0,1 n1:2,3"),
                ("-w n1 -n4 --gres=gpu:2", "--listen", "n1:0 n1:0 n1:1 n1:1"),
                ("-w n1,n2 -n3 --gres=gpu:2", "--listen", "n1:0 n1:1 n2:0 n2:1"),
                ("-w n1 -n2 --gpus-per-task=2", "--listen", one_each),
                ("-w n1 -n2 --gres=gpu:4 --gpu-bind=closest", "--listen", one_each),
                ("-w n1 -n4 --ntasks-per-gpu=2", "--listen", "n1:0 n1:0 n1:1 n1:1")):
            with self.subTest(f"{options} {flags}"):
                workers = self.workers_of(options, f"run {flags} -- sh note.sh", len(expected.split()))
                self.assertEqual(workers, expected)
        self.head.start("grapevine", "run", "--listen", "--workers", "0", "--set", "script.worldSize=4",
                        "--", "sh", "note.sh")
        self.assertEqual(self.workers_of("-w n1 -n4 --gres=gpu:4", "join", 4), one_each)

    def test_a_task_with_too_few_gpus_for_a_worker_names_the_cause(self):
        step = self.head.start(*"srun -N1 -n2 --gres=gpu:2 grapevine run --gpus-per-worker 2 -- true".split())
        step.ends_with(2)
        self.assertIn("2 Slurm tasks divide this node's GPUs, which leaves only 1 GPU for this one", step.said())

    def test_training_goes_on_if_another_node_fails(self):
        self.submit(SMALL_JOB)
        self.await_output(r"member \d+ \S+ joined", times=2)
        self.fail_node(self.nodes[1])
        self.assertEqual(set(self.finish()), set(range(6400)))
        self.assertRegex(self.output(), r"2 members joined, \d left, 1 lost")

    def test_the_job_resumes_if_the_node_of_its_head_fails(self):
        self.submit(SMALL_JOB)
        self.await_output(r"member \d+ \S+ joined", times=2)
        self.await_checkpoint()
        self.fail_node(self.nodes[0])
        self.assert_resumed()

    def test_the_job_resumes_if_a_node_fails_without_no_kill(self):
        self.submit(SMALL_JOB.replace(" --no-kill", ""))
        self.await_output(r"member \d+ \S+ joined", times=2)
        self.await_checkpoint()
        self.fail_node(self.nodes[1])
        self.assert_resumed()

    def test_a_preempted_job_resumes(self):
        self.submit(SMALL_JOB.replace("--requeue", "--requeue --partition=preempt"))
        self.await_output(r"member \d+ \S+ joined", times=2)
        self.call("sbatch", "--partition=urgent", "--nodelist=n2", "--gres=gpu:2", "--wrap=true")
        self.assert_resumed()

    def test_each_step_of_a_requeued_job_resumes_its_own_run(self):
        self.submit("""#!/bin/bash -e
#SBATCH --open-mode=append
touch hurry
srun grapevine run --report first-${SLURM_RESTART_COUNT:-0}.json -- python train.py
[[ $SLURM_RESTART_COUNT ]] || { rm hurry; touch hang; }
srun grapevine run --report second.json -- sh -c 'test -e hang && exec sleep 600; exec python train.py'
""")
        self.await_output("the scripts' output is in", times=2)
        (self.home / "hang").unlink()
        folders = {folder.name for folder in self.home.glob("checkpoints/*")}
        self.call("scontrol", "requeue", "1")
        self.await_output("train Succeeded: ", times=2)
        self.await_empty_queue()
        first, again, second = (json.loads((self.home / f"{name}.json").read_text())
                                for name in ("first-0", "first-1", "second"))
        self.assertEqual(again["uid"], first["uid"])
        self.assertEqual({first["uid"], second["uid"]}, folders)
        self.assertEqual(second["state"], "Succeeded", self.output())
        self.assertEqual(self.samples(), sorted(2 * list(range(6400))))

    def test_one_job_trains_on_all_its_nodes(self):
        self.submit(ONE_JOB)
        self.await_output(r"member \d+ \S+ joined", times=4)
        scripts = subprocess.check_output(["pgrep", "-fx", "python train.py"], text=True).split()
        gpus = {variable(pid, "GRAPEVINE_POD"): variable(pid, "CUDA_VISIBLE_DEVICES") for pid in scripts}
        self.assertEqual(gpus, {"train-0-0": "0", "train-1-0": "1", "train-n2-0-0": "0", "train-n2-1-0": "1"})
        self.assertEqual(self.finish(), list(range(6400)))
        self.assertIn("JobState=COMPLETED", self.call("scontrol", "show", "job"))

    def test_scancel_and_the_time_limit_leave_a_final_checkpoint(self):
        script = ONE_JOB.replace("--listen", "--listen --workers 1 --report report.json")
        report, samples = self.home / "report.json", 0
        for ending in ("scancel 1", "scontrol update job=2 TimeLimit=0:01"):
            self.submit(script)
            self.await_output(r"member \d+ \S+ joined", times=4 if samples else 2)
            self.await_output(r"data epoch \S+  members 2/2", times=self.output().count("members 2/2") + 1)
            self.call(*ending.split())
            self.await_empty_queue()
            self.assertTrue(report.exists(), self.output())
            result = self.head.report()
            report.unlink()
            self.assertEqual((result["state"], result["members"]["lost"]), ("Stopped", 0), self.output())
            self.assertTrue(result["final_checkpoint"], self.output())
            self.assertGreater(result["samples"], samples)
            samples = result["samples"]
            script = script.replace("--listen", f"--listen --resume {result['uid']}")
        self.assertIn("DUE TO TIME LIMIT", self.output())

    def test_members_are_preempted_and_come_back(self):
        self.call("bash", "-ec", ARRAY)
        self.await_output(r"member \d+ \S+ joined", times=4)
        self.call("sbatch", "--partition=urgent", "--nodelist=n2", "--gres=gpu:2", "--wrap=true")
        self.await_output(r"machine n2\S* left", times=2)
        self.await_output(r"member \d+ \S+ joined", times=6)
        self.assertEqual(self.finish(), list(range(6400)))
        self.assertRegex(self.output(), r"6 members joined, \d left, 0 lost")

    def test_two_runs_from_one_folder_keep_their_members(self):
        with_cluster = 'sbatch() { echo "$(command sbatch "$@");lab"; }\n'  # SLURM_CLUSTERS needs slurmdbd
        for name in ("a", "b"):
            recipe = ARRAY.replace("1-4", "1-2").replace("Size=4", "Size=2").replace("train.py", f"train.py {name}")
            self.call("bash", "-ec", with_cluster + recipe)
        self.await_output(r"member \d+ \S+ joined", times=4)
        self.call("sbatch", "--partition=urgent", "--nodelist=n2,n3", "--nodes=2", "--gres=gpu:2", "--wrap=true")
        self.await_output(r"member \d+ \S+ joined", times=8)
        arrays = []
        for name in ("a", "b"):
            scripts = subprocess.check_output(["pgrep", "-fx", f"python train.py {name}"], text=True).split()
            jobs = {(variable(pid, "SLURM_ARRAY_JOB_ID"), variable(pid, "SLURM_ARRAY_TASK_ID"),
                     variable(pid, "SLURM_RESTART_COUNT")) for pid in scripts}
            array = min(jobs)[0]
            self.assertEqual(jobs, {(array, "1", "1"), (array, "2", "1")})
            arrays.append(int(array))
        self.assertLess(*arrays)
        self.assertEqual(set(self.finish()), set(range(6400)))
        self.assertEqual(self.output().count("train Succeeded: "), 2)
