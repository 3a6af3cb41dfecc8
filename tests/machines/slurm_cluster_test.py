"""The scripts of docs/slurm.md on a real Slurm, whose nodes are machines of lab.py with made-up GPUs."""

import os
import pathlib
import re
import shutil
import subprocess

from lab import ROOT, WORK, LabTest, sh, until

ONE_JOB, ARRAY = re.findall(r"^```bash\n(.*?)^```", (ROOT / "docs/slurm.md").read_text(), re.M | re.S)

CONFIG = f"""
ClusterName=lab
SlurmctldHost=head(10.0.0.1)
SlurmUser=root
AuthInfo=socket={WORK}/slurm/munge,cred_expire=5
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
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
NodeName=n1 NodeAddr=10.0.0.2 CPUs=4 Gres=gpu:2
NodeName=n2 NodeAddr=10.0.0.3 CPUs=4 Gres=gpu:2
PartitionName=main Nodes=n[1-2] Default=YES PriorityTier=1 PreemptMode=OFF
PartitionName=preempt Nodes=n[1-2] PriorityTier=1 GraceTime=15
PartitionName=urgent Nodes=n[1-2] PriorityTier=10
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
        (own / "gres.conf").write_text("Name=gpu File=/dev/null\nName=gpu File=/dev/zero\n")
        (own / "key").write_bytes(os.urandom(32))
        (own / "hosts").write_text("127.0.0.1 localhost\n10.0.0.1 head\n10.0.0.2 n1\n10.0.0.3 n2\n")
        sh(f"mount --bind {own}/hosts /etc/hosts")
        self.addCleanup(sh, "umount /etc/hosts")
        os.environ["SLURM_CONF"] = f"{WORK}/slurm/slurm.conf"
        shutil.copy(ROOT / "tests/machines/counted.py", self.home / "train.py")

        self.head, *self.nodes = (self.machine(name, self.home) for name in ("head", "n1", "n2"))
        files = {"socket": "munge", "key-file": "key", "pid-file": "munge.pid", "seed-file": "seed"}
        self.head.start("munged", "--foreground", "--force", *(f"--{k}={WORK}/slurm/{v}" for k, v in files.items()))
        until((own / "munge").exists, lambda: "munged")
        daemons = [self.head.start(*DAEMON, "slurmctld", "-D"),
                   *(node.start(*DAEMON, "slurmd", "-D") for node in self.nodes)]
        until(lambda: self.call("sinfo", "-h", "-p", "main", "-o", "%t %D") == "idle 2",
              lambda: "\n".join(daemon.said() for daemon in daemons))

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
        until(lambda: not self.call("squeue", "-h"), lambda: "the end of all jobs")
        self.assertNotIn("warning", self.output())
        return sorted(int(number) for notes in self.home.glob("samples-*") for number in notes.read_text().split())

    def test_one_job_trains_on_all_its_nodes(self):
        (self.home / "train.sbatch").write_text(ONE_JOB)
        self.call("sbatch", "train.sbatch")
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
            (self.home / "train.sbatch").write_text(script)
            self.call("sbatch", "train.sbatch")
            self.await_output(r"member \d+ \S+ joined", times=4 if samples else 2)
            self.await_output(r"data epoch \S+  members 2/2", times=self.output().count("members 2/2") + 1)
            self.call(*ending.split())
            until(lambda: not self.call("squeue", "-h"), lambda: "the end of the job")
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
