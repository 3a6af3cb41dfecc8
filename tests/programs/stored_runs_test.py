#!/usr/bin/env python3
"""Tests the commands for stored runs on jobs of a built-in model.

usage: stored_runs_test.py GRAPEVINE [UNITTEST'S ARGUMENTS]
"""

import json
import os
import pathlib
import pty
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
GRAPEVINE = pathlib.Path(sys.argv.pop(1)).resolve()
JOB = """apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: digits}
spec:
  training: {model: mlp, dataset: {name: digits}, epochs: 2, batchSize: 16, learningRate: "0.02", momentum: "0.9"}
  workers:
    maxReplicas: 3
    template: {spec: {containers: [{name: worker, env: [{name: OF_THE_FILE, value: recorded}]}]}}
"""
ENDLESS = "--set", "training.epochs=100000"
PATIENCE = 120


class StoredRunsTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.folder = self.root / "project"
        self.folder.mkdir()
        (self.folder / "job.yaml").write_text(JOB)

    def call(self, *arguments, status=0, stdin=subprocess.DEVNULL):
        ended = subprocess.run([GRAPEVINE, *arguments], cwd=self.folder, stdin=stdin, capture_output=True, text=True,
                               timeout=PATIENCE, env={**os.environ, "INHERITED": "a-password", "HOME": str(self.root)})
        self.assertEqual(ended.returncode, status, ended.stdout + ended.stderr)
        return ended.stderr if status else ended.stdout

    def start(self, *arguments, stdout=subprocess.DEVNULL):
        process = subprocess.Popen([GRAPEVINE, *arguments], cwd=self.folder, stdout=stdout, text=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def runs(self):
        return json.loads(self.call("list", "--json"))

    def show(self, *run):
        return json.loads(self.call("show", "--json", *run))

    def wait_until(self, condition):
        end = time.monotonic() + PATIENCE
        while not condition():
            self.assertLess(time.monotonic(), end)
            time.sleep(0.05)

    def wait_for_workers(self, count):
        self.wait_until(lambda: any(each.read_text().count(") joined: ") >= count
                                    for each in self.folder.glob("checkpoints/*/output.log")))

    def test_a_new_run_starts_from_the_model_of_another(self):
        self.call("run", "job.yaml", "--name", "first")
        self.call("run", "job.yaml", "--name", "second", "--from", "first", "--set", "training.learningRate=1e-30")
        first, second = self.show("first"), self.show("second")
        self.assertEqual(second["result"], first["result"])
        self.assertEqual([second["state"], second["options"]["from"]],
                         ["Succeeded", str(self.folder / first["checkpoints"][-1])])
        self.assertRegex(self.call("show", "second"), f"started from +{self.folder / first["checkpoints"][-1]}")
        (kept,) = self.folder.glob("checkpoints/*/from/*.safetensors")
        for file in second["checkpoints"][-1], kept:
            self.assertIn("must be outside", self.call("export", "first", file, status=2))
        self.assertIn("did you mean first?", self.call("run", "job.yaml", "--from", "frist", status=2))
        self.assertEqual(len(self.runs()), 2)
        (self.folder / "bad.safetensors").write_text("no checkpoint")
        self.call("run", "job.yaml", "--from", "./bad.safetensors", status=2)
        self.assertRegex(self.show()["message"], "--from: .*bad.safetensors")

    def test_a_run_without_a_checkpoint_starts_again_from_the_model_of_a_deleted_one(self):
        self.call("run", "job.yaml", "--name", "first")
        result = self.show()["result"]
        job = self.start("run", "job.yaml", *ENDLESS, "--from", "first", "--name", "second",
                         "--set", "training.learningRate=1e-30")
        self.wait_until(lambda: len(self.runs()) == 2 and self.show()["name"] == "second")
        job.kill()
        job.wait()
        self.call("delete", "--yes", "first")
        self.assertIn("training starts with the model of", self.call("resume", "--set", "training.epochs=1"))
        self.assertEqual(self.show()["result"], result)

    def test_curves_that_cannot_be_written_are_a_warning_of_the_run(self):
        self.call("run", "job.yaml")
        (curves,) = self.folder.glob("checkpoints/*/curves")
        shutil.rmtree(curves)
        curves.touch()
        resumed = self.start("resume", *ENDLESS)
        self.wait_until(lambda: "cannot write curves to" in str(self.show()["warnings"]))
        self.call("stop", "digits-1")
        resumed.wait(PATIENCE)

    def test_the_copy_that_a_volume_without_rename_may_leave_is_a_checkpoint(self):
        self.call("run", "job.yaml")
        (file,) = self.folder.glob("checkpoints/*/*.safetensors")
        file.rename(f"{file}.0123456789abcdef.safetensors")
        self.assertNotIn("warning", self.call("resume"))
        file.with_name("2026-best.safetensors").write_text("a user's file is never the newest one")
        self.call("export", "digits-1", "model.safetensors")

    def test_a_renamed_checkpoint_is_exported_resumed_and_kept(self):
        self.call("run", "job.yaml", "--set", "checkpoint.keep=2")
        self.call("resume", "--set", "training.epochs=3")
        best = (file := self.folder / self.show()["checkpoints"][-1]).rename(file.with_name("best.safetensors"))
        self.assertIn("best.safetensors to model", self.call("export", "digits-1", "model.safetensors"))
        self.call("resume", "--set", "training.epochs=4", "--set", "checkpoint.keep=1", "--report", "report.json")
        report = json.loads((self.folder / "report.json").read_text())
        self.assertEqual(report["per_member"][0]["samples"], report["samples"] // 4)
        self.assertEqual(set(best.parent.glob("*.safetensors")), {best, pathlib.Path(report["final_checkpoint"])})

    def test_a_run_has_a_private_record_without_the_inherited_environment(self):
        git = ["git", "-C", self.folder, "-c", "user.name=test", "-c", "user.email=test@example.org"]
        for arguments in ["init", "-q"], ["add", "job.yaml"], ["commit", "-qm", "first", "--no-gpg-sign"]:
            subprocess.run([*git, *arguments], check=True)
        commit = subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()
        self.assertEqual(self.runs(), [])
        self.call("run", "job.yaml", "--report", "report.json")
        run, report = self.show(), json.loads((self.folder / "report.json").read_text())
        self.assertEqual([run[key] for key in ("name", "uid", "state", "progress", "folder", "commit")],
                         ["digits-1", report["uid"], "Succeeded", 1, str(self.folder), commit])
        self.assertEqual(run["result"], {"accuracy": report["accuracy"], "loss": report["loss"]})
        self.assertEqual(self.folder / run["checkpoints"][-1], pathlib.Path(report["final_checkpoint"]))
        record = self.folder / run["path"] / "grapevine-run.json"
        self.assertEqual(record.stat().st_mode & 0o777, 0o600)
        self.assertIn("OF_THE_FILE", record.read_text())
        self.assertNotRegex(record.read_text(), "INHERITED|a-password")

        (self.folder / "job.yaml").write_text(JOB + "\n")
        self.call("run", "job.yaml")
        self.assertEqual([(each["name"], each["commit"]) for each in self.runs()],
                         [("digits-1", commit), ("digits-2", commit + "-dirty")])

    def test_resume_repeats_the_job_from_anywhere_and_takes_changes(self):
        self.call("run", "job.yaml", "--name", "it's <first>", "--set", "workers.replicas=2", "--report", "report.json")
        project, self.folder = self.folder, self.root
        (project / "job.yaml").unlink()
        self.call("resume", "--workers", "1", "project/checkpoints/it's <first>", "--set", "training.epochs=3")
        report = json.loads((project / "report.json").read_text())
        self.assertEqual([report["name"], report["data_epochs"], report["members"]["joined"]], ["it's <first>", 3, 1])
        self.assertEqual(report["per_member"][0]["samples"], report["samples"] // 3)

        copy = shutil.copytree(project, self.root / "copy")
        self.assertIn("has been moved or copied", self.call("resume", "copy/checkpoints/it's <first>", status=2))
        self.folder = copy
        self.call("resume", "--set", "training.epochs=4")
        self.assertEqual(json.loads((self.folder / "report.json").read_text())["data_epochs"], 4)
        self.assertEqual(json.loads((project / "report.json").read_text()), report)
        self.assertEqual([self.show()["folder"], len(self.show()["earlier_starts"])], [str(self.folder), 2])

    def test_the_changes_of_a_start_that_fails_at_once_are_not_repeated(self):
        self.call("run", "job.yaml")
        self.call("resume", "--set", "training.batchSize=8", "--set", "training.epochs=1", status=2)
        self.assertEqual([self.show()["state"], self.show()["progress"]], ["Succeeded", 1])
        self.assertIn("a later start has failed", self.show()["warnings"][-1])
        self.call("resume")

    def test_a_run_that_has_failed_before_its_first_checkpoint_starts_again(self):
        self.call("run", "job.yaml", "--name", "first", "--set", "training.dataset={name: mnist, path: none}", status=2)
        self.assertIn("no checkpoint", self.call("resume", "--set", "training.dataset={name: digits}"))
        self.assertEqual([(each["name"], each["state"]) for each in self.runs()], [("first", "Succeeded")])
        for checkpoint in self.show()["checkpoints"]:
            (self.folder / checkpoint).unlink()
        self.assertIn("has succeeded", self.call("resume", status=2))

    def test_logs_cannot_control_the_terminal(self):
        self.call("run", "job.yaml")
        next(self.folder.glob("checkpoints/*/output.log")).write_bytes(b"a\tb\n\x1b[2J\xc2\x9b\n")
        self.assertRegex(self.call("logs"), r"^a\tb\n[ -~]+\n$")

    def test_a_run_that_is_refused_leaves_nothing(self):
        self.call("run", "job.yaml", "--name", "first")
        before = self.runs()
        self.assertIn("first is taken", self.call("run", "job.yaml", "--name", "first", status=2))
        self.call("run", "job.yaml", "--metrics", "nowhere", status=2)
        self.call("resume", "--metrics", "nowhere", status=2)
        self.assertEqual(self.runs(), before)
        self.assertEqual(len(list(self.folder.glob("checkpoints/*"))), 1)
        self.call("run", "job.yaml", "--resume", "first")

    def test_runs_that_start_together_get_different_names(self):
        for process in [self.start("run", "job.yaml") for _ in range(4)]:
            self.assertEqual(process.wait(PATIENCE), 0)
        self.assertEqual(sorted(each["name"] for each in self.runs()), [f"digits-{n}" for n in range(1, 5)])

    def test_a_second_terminal_watches_scales_and_stops(self):
        job = self.start("run", "job.yaml", "--name", "first", *ENDLESS)
        self.wait_for_workers(1)
        logs = self.start("logs", "-f", stdout=subprocess.PIPE)
        token = next(self.folder.glob("checkpoints/*/web-ui.key")).read_text().partition("#token=")[2].strip()
        self.assertEqual(self.show("first")["state"], "Running")
        self.assertIn("first is still running", self.call("resume", status=2))
        self.assertIn("first is still running", self.call("delete", "--yes", "first", status=1))
        self.assertIn("from 1 to 3", self.call("scale", "first", "4", status=2))
        self.call("scale", "first", "2")
        self.wait_for_workers(2)
        self.assertRegex(self.call("stop", "first"), r"first +\w{8} +Stopped")
        self.assertEqual(job.wait(PATIENCE), 130)
        followed = logs.communicate(timeout=PATIENCE)[0]
        self.assertEqual(followed, self.call("logs", "first"))
        self.assertRegex(followed, r"(?s)the run's name is first.*scale=2.*digits Stopped")
        self.assertNotIn(token, followed)
        self.assertIn("first is not running", self.call("stop", "first", status=1))

    def test_a_killed_run_has_crashed_and_resumes(self):
        job = self.start("run", "job.yaml", *ENDLESS, "--set", "checkpoint.everySeconds=1")
        self.wait_until(lambda: any(each["checkpoints"] for each in self.runs()))
        job.kill()
        job.wait()
        self.assertEqual(self.show()["state"], "Crashed")
        job = self.start("resume")
        self.wait_for_workers(2)
        job.send_signal(signal.SIGINT)
        self.assertEqual(job.wait(PATIENCE), 130)
        self.assertIn("joined: checkpoint", self.call("logs"))
        self.assertEqual(self.show()["state"], "Stopped")
        self.assertEqual(self.call("delete", "--yes", "digits-1"), "deleted digits-1\n")

    def test_export_writes_the_weights_without_their_momentum(self):
        def names(file):
            data = (self.folder / file).read_bytes()
            return set(json.loads(data[8:8 + int.from_bytes(data[:8], "little")]))

        self.call("run", "job.yaml")
        checkpoint = self.show()["checkpoints"][-1]
        self.call("export", "digits-1", "model.safetensors")
        self.assertEqual(names("model.safetensors"),
                         {each for each in names(checkpoint) if not each.startswith(("momentum.", "__checksums__"))})
        self.assertIn("must end in .safetensors", self.call("export", "digits-1", "model.pt", status=2))
        self.assertIn("outside of the run's folder", self.call("export", "digits-1", checkpoint, status=2))

    def test_delete_asks_and_takes_only_the_folder_of_a_run(self):
        self.call("run", "job.yaml")
        checkpoint = self.show()["checkpoints"][-1]
        shutil.copy(self.folder / checkpoint, self.folder)
        for other in ".", "checkpoints", checkpoint, "":
            self.call("delete", "--yes", other, status=2)
        self.assertIn("--yes", self.call("delete", "digits-1", status=2))
        for answer, status, left in (b"\n", 1, 1), (b"y\n", 0, 0):
            ours, theirs = pty.openpty()
            self.addCleanup(os.close, ours)
            self.addCleanup(os.close, theirs)
            os.write(ours, answer)
            self.call("delete", "digits-1", status=status, stdin=theirs)
            self.assertEqual(len(list(self.folder.glob("checkpoints/*"))), left)

    def test_delete_leaves_copies_of_a_run_and_says_what_stays_in_its_folder(self):
        self.call("run", "job.yaml", "--name", "first", "--listen", "127.0.0.1:0")
        run = self.show()
        folder = self.folder / run["path"]
        for copy in ".", "first", "checkpoints/backup":
            shutil.copytree(folder, self.folder / copy, dirs_exist_ok=True)
        (self.folder / "latest").symlink_to(folder)
        before = set(self.folder.rglob("*"))
        for other in ".", "./", "first/", "checkpoints/backup", "latest", run["uid"][:4], run["uid"][:8]:
            self.call("delete", "--yes", other, status=2)
        self.assertEqual(set(self.folder.rglob("*")), before)

        own = set(folder.rglob("*"))
        best = shutil.copy(self.folder / run["checkpoints"][-1], folder / "best.safetensors")
        self.assertEqual(self.call("delete", "--yes", "first"),
                         f"deleted first\nkept {run["path"]}/best.safetensors: the run has not written it\n")
        self.assertIn("there is no run first", self.call("delete", "--yes", "first", status=2))
        self.assertEqual(set(self.folder.rglob("*")), before - own | {best})
        self.call("export", best, "first/model.safetensors")

    def test_the_folders_of_each_release_are_listed_exported_and_deleted(self):
        stored = sorted(ROOT.glob("tests/promises/stored/*/checkpoints/*"))
        for folder in stored:
            shutil.copytree(folder, self.folder / "checkpoints" / folder.name)
            self.call("export", folder.name[:8], "model.safetensors")
        for other in f"checkpoints/{stored[1].name}", f"checkpoints/{stored[1].name}/.":
            self.assertIn("must be outside", self.call("export", stored[0].name, f"{other}/1.safetensors", status=2))
        self.assertEqual({each["uid"] for each in self.runs()}, {each.name for each in stored})
        self.assertIn("has no record of its command", self.call("resume", stored[0].name, status=2))
        self.call("delete", "--yes", *(each.name for each in stored))
        self.assertEqual(list(self.folder.glob("checkpoints/*")), [])

    def test_a_wrong_command_gets_the_nearest_one(self):
        self.assertRegex(self.call("resum", status=2), r"did you mean resume\?\nThe commands are run, resume, list")


if __name__ == "__main__":
    unittest.main()
