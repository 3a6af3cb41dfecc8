"""`grapevine run --listen` and `grapevine join`, as the users of several machines call them."""

import json
import os
import re
import shutil
import signal
import time

from lab import ROOT, LabTest, until

DIGITS = ROOT / "examples/digits.yaml"
ENDLESS = ("--set", "training.epochs=100000")


def members(run):
    """By pod, in the order of their joining."""
    return re.findall(r"member \d+ \((\S+)\) joined", run.said())


class JoinTest(LabTest):
    def setUp(self):
        super().setUp()
        self.first = self.machine("first")

    def run_job(self, *arguments):
        run = self.first.start("grapevine", "run", "--report", "report.json", "--listen", *arguments)
        run.says("to add a machine")
        return run

    def join(self, machine, *arguments):
        return machine.start("grapevine", "join", *self.first.invitation(), *arguments)

    def give_script(self, *machines):
        for machine in machines:
            shutil.copy(ROOT / "tests/machines/counted.py", machine.folder / "train.py")

    def test_two_machines_train_the_digits_through_their_firewalls(self):
        second = self.machine("second")
        for machine in (self.first, second):
            machine.firewall("-m conntrack --ctstate ESTABLISHED -j ACCEPT", "-p tcp --dport 7070:7079 -j ACCEPT",
                             "-i eth0 -j DROP")
        run = self.run_job("0.0.0.0:7070", DIGITS, "--ports", "7071-7079", "--workers", 1)
        self.assertIn("grapevine join 10.0.0.1:7070 --token", run.said())
        token = self.first.invitation()[-1]
        run.says(r"\(digits-0-0\) joined")
        (second.folder / "token").write_text(token)
        joined = second.start("grapevine", "join", "10.0.0.1:7070", "--token-file", "token", "--ports", "7071-7079")
        run.says(r"\(digits-second-0-0\) joined: copy")
        until(lambda: second.megabytes_sent() > 0.1, lambda: "an exchange")
        print(f"\nfrom join to the first exchange: {time.monotonic() - joined.started:.1f} s")
        run.ends_with(0)
        joined.ends_with(0)

        report = self.first.report()
        self.assertGreater(report["accuracy"], 0.95)
        self.assertEqual(report["members"], {"joined": 2, "left": 0, "lost": 0})
        self.assertGreater(second.megabytes_sent() * 1e6, 0.9 * report["per_member"][1]["bytes_sent"])
        self.assertGreater(report["exchanges"]["completed"], 100)
        self.assertEqual(len(list(self.first.folder.glob("checkpoints/*/*.safetensors"))), 1)
        self.assertEqual(list(self.first.folder.glob(".grapevine/*")), [])
        logs = [log.read_text() for machine in (self.first, second) for log in machine.folder.rglob("*.log")]
        self.assertEqual(len(logs), 3)  # of the two workers, and the head's output
        for text in (run.said(), joined.said(), *logs):
            self.assertNotIn(token, text)
            self.assertNotIn("falling back to gRPC", text)

    def test_ctrl_c_leaves_in_order_and_kill_loses_only_that_machine(self):
        run = self.run_job(DIGITS, *ENDLESS, "--workers", 1)
        leaver, victim = self.join(self.machine("leaver"), "--workers", 2), self.join(self.machine("victim"))
        run.says(r"member \d+ \S+ joined", times=4)
        leaver.signal(signal.SIGINT)
        leaver.ends_with(130)
        run.says("machine leaver left")
        victim.kill()
        run.says(r"\(digits-victim-0-0\) lost")
        run.signal(signal.SIGINT)
        run.ends_with(130)
        self.assertEqual(self.first.report()["members"], {"joined": 4, "left": 2, "lost": 1})

    def test_a_resumed_run_takes_the_other_machines_back(self):
        run = self.run_job(DIGITS, *ENDLESS, "--workers", 1)
        joined = self.join(self.machine("second"), "--workers", 2)
        run.says(r"member \d+ \S+ joined", times=3)
        before = float(run.says(r"data epoch (\S+)/\d+  members 3/3")[1])
        (record,) = self.first.folder.glob("checkpoints/*/machines.json")  # what it lacks may be trained again
        until(lambda: json.loads(record.read_text())["graph"]["status"]["progress"]["dataEpoch"] > before,
              lambda: "a record of the progress")
        run.kill()
        joined.says("the workers train on")
        run = self.run_job(DIGITS, *ENDLESS, "--workers", 1, "--resume", run.says(r"--resume (\S+)")[1])
        joined.says("the run is back")
        run.says(r"\(digits-0-0\) joined: copy")
        run.signal(signal.SIGINT)
        run.ends_with(130)
        joined.ends_with(130)
        self.assertEqual(members(run), ["digits-0-0"])
        self.assertEqual(joined.said().count("has started"), 2)
        self.assertGreater(self.first.report()["data_epochs"], before)
        self.assertGreater(self.first.report()["accuracy"], 0.9)

    def test_refusals_name_their_cause(self):
        def refusal(status, *arguments):
            joined = second.start("grapevine", "join", *arguments)
            joined.ends_with(status)
            return joined.said()

        second = self.machine("second")
        self.give_script(self.first)
        run = self.run_job("7070", "--ports", "7071-7079", "--set", "script.worldSize=2", "--", "python", "train.py")
        address, option, token = self.first.invitation()
        self.assertIn("found no head that you started", refusal(1))
        self.assertIn("Connection refused", refusal(1, "10.0.0.1:7069", option, token))
        self.assertIn("the token is wrong for the head at", refusal(2, address, option, token[:16] + "0" * 16))
        run.says("10.0.0.2 is refused: its token is wrong")
        self.assertIn("train.py: no such file", refusal(2, address, option, token))
        (second.folder / "train.py").write_text("pass")
        self.assertIn("train.py differs", refusal(2, address, option, token))
        self.give_script(second)
        self.first.firewall("-i eth0 -p tcp --dport 7071:7079 -j DROP")
        self.assertIn("not to the head's workers", refusal(2, address, option, token))
        run.says("machine second .* is refused")
        self.first.firewall("-i eth0 -j DROP")
        self.assertIn("a firewall or router drops", refusal(1, address, option, token))
        self.assertIsNone(run.process.poll())

    def test_a_machine_that_cannot_train_is_sent_away(self):
        broken = self.machine("broken")
        self.give_script(self.first, broken)
        (broken.folder / "torch.py").write_text("raise ImportError('no torch here')")
        run = self.run_job("--set", "script.worldSize=1", "--", "python", "train.py")
        run.says(r"\(train-0-0\) joined")
        joined = self.join(broken)
        joined.ends_with(1)
        self.assertRegex(joined.said(), "removed this node: .*no torch here")
        (self.first.folder / "hurry").touch()
        run.ends_with(0)

    def test_the_data_set_is_found_on_each_machine(self):
        if not os.path.isdir(mnist := os.environ.get("GRAPEVINE_MNIST", "")):
            self.skipTest("GRAPEVINE_MNIST names no folder with MNIST")
        second = self.machine("second")
        (self.first.folder / "data").symlink_to(mnist)
        run = self.run_job(ROOT / "examples/mnist-lenet5.yaml", "--dataset-path", "data", "--workers", 0,
                           "--set", "training.epochs=1")
        lacking = self.join(second)
        lacking.ends_with(2)
        self.assertIn("does not contain the job's data set", lacking.said())
        self.join(second, "--dataset-path", mnist).ends_with(1)
        run.ends_with(1)  # no worker can access the head's checkpoint folder
        self.assertIn("the final model is not saved", run.said())
        self.assertIn("no checkpoint is written", run.said())
        self.assertGreater(self.first.report()["accuracy"], 0.9)

    def test_machines_behind_routers_train_while_one_is_cut_off_and_one_is_killed(self):
        machines = [self.machine("lab"), self.machine("home", behind_router=True),
                    self.machine("laptop", behind_router=True)]
        self.give_script(self.first, *machines)
        run = self.run_job("--set", "script.worldSize=4", "--", "python", "train.py")
        lab, home, laptop = map(self.join, machines)
        run.says(r"member \d+ \S+ joined", times=4)
        self.assertEqual(run.said().count("it only dials out"), 2)
        run.says("members 4/4")
        machines[2].set_link("down")
        back_at = time.monotonic() + 60
        lab.kill()
        run.says("machine laptop is lost")
        time.sleep(max(0, back_at - time.monotonic()))
        machines[2].set_link("up")
        run.says(r"\(train-laptop-0-0\) joined", times=2)
        for machine in (self.first, *machines):
            (machine.folder / "hurry").touch()
        for program in (run, home, laptop):
            program.ends_with(0)

        report = self.first.report()
        trained = {number for machine in (self.first, *machines) for notes in machine.folder.glob("samples-*")
                   for number in notes.read_text().split()}
        self.assertEqual((report["samples"], len(trained)), (6400, 6400))
        self.assertEqual((report["members"]["lost"], report["settled"]), (2, True), run.said())
        self.assertTrue(report["final_checkpoint"])
