# labels: also_oldest
"""Tests what the first lines of a script do to the files of a job whose training has begun."""

import builtins
import contextlib
import fcntl
import io
import logging
import os
import pickle
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
import unittest
from pathlib import Path
from unittest import mock

import numpy
import torch
from safetensors.torch import save_file

import grapevine
from fake_sidecar import SidecarTest, batches, end
from grapevine import _job
from grapevine._job import outputs
from grapevine._job.late_start import LateStart

ROOT = Path(__file__).parents[2]
WRITTEN = {"out/log.csv": "epoch\n0\n", "out/models/0.pt": "weights"}


def files():
    return {str(path): path.read_text() for path in Path("out").rglob("*") if path.is_file()}


def write(contents):
    for name, text in contents.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def begin_training(pod="first", age=3600 * 10**9):
    with mock.patch.dict(os.environ, GRAPEVINE_POD_UID=pod), mock.patch.object(outputs, "process_age", lambda: age):
        outputs.add_mark()


CLEANINGS = """
shutil.rmtree("out"); os.makedirs("out/models")
shutil.rmtree(Path("out").absolute()); Path("out").mkdir(); open("out/log.csv", "x").close()
write({"template/models/0.pt": "new"}); shutil.rmtree("out"); shutil.copytree("template", "out")
write({"new/log.csv": "new"}); shutil.rmtree("out"); os.rename("new", "out")
os.remove("out/models/0.pt"); os.removedirs("out/models")
Path("out/log.csv").unlink(); print("epoch", file=open("out/log.csv", "a"))
os.remove("out/models/0.pt"); os.symlink("1.pt", "out/models/0.pt")
shutil.move("out", "archived"); os.makedirs("out/models")
os.rename("out/log.csv", "log.1"); assert Path("log.1").read_text() == "epoch\\n0\\n"
write({"partial": "new"}); os.replace("partial", "out/log.csv"); assert Path("out/log.csv").read_text() == "new"
Path("out/log.csv").write_text("new"); assert open("out/log.csv").read() == "new"
os.symlink("out/log.csv", "link"); open("link", "w+b").seek(0)
os.close(os.open(b"out/log.csv", os.O_WRONLY | os.O_TRUNC))
os.truncate("out/log.csv", 0)
logging.FileHandler("out/log.csv", "w").close()
torch.save(1, "out/models/0.pt"); assert torch.load("out/models/0.pt") == 1
save_file({"a": torch.ones(1)}, "out/models/0.pt")
""".strip().splitlines()
assert logging and save_file  # which these lines use


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.stack.enter_context(mock.patch.dict(os.environ, GRAPEVINE_JOB_FOLDER=os.path.abspath("job"),
                                                 GRAPEVINE_POD_UID="late"))
        self.errors = self.stack.enter_context(contextlib.redirect_stderr(io.StringIO()))
        write(WRITTEN)

    @contextlib.contextmanager
    def before_first_batch(self):
        start = LateStart()
        try:
            yield start
        finally:
            start.end()

    def test_the_fork_server_and_its_children_keep_the_files_when_they_import_the_script_after_the_first_batch(self):
        begin_training("late")
        Path("train.py").write_text("import grapevine, multiprocessing, os, shutil\n"
                                    "if __name__ != '__main__': shutil.rmtree('out')\n"
                                    "else: multiprocessing.Pool(1).apply(os.remove, ['out/cache'])")
        environment = {**os.environ, "GRAPEVINE_HUB": "fake", "GRAPEVINE_CONNECTED": "late/1"}
        for script in (["train.py"], ["-m", "train"]):
            with self.subTest(script):
                write({**WRITTEN, "out/cache": ""})
                subprocess.run([sys.executable, "-B", "-m", "grapevine", *script], env=environment, check=True)
                self.assertEqual(files(), WRITTEN)

    def test_no_way_to_clean_changes_the_files_once_training_has_begun_and_each_does_before(self):
        for number, code in enumerate(CLEANINGS):
            for has_begun in (False, True):
                folder = os.path.abspath(f"{number}{has_begun}")
                os.mkdir(folder)
                with self.subTest(code, has_begun=has_begun), contextlib.ExitStack() as stack:
                    stack.callback(os.chdir, os.getcwd())
                    os.chdir(folder)
                    os.environ["GRAPEVINE_JOB_FOLDER"] = f"{folder}/job"
                    write(WRITTEN)
                    before = {name: Path(name).read_bytes() for name in WRITTEN}
                    if has_begun:
                        begin_training()
                    with self.before_first_batch():
                        exec(code)
                    after = {name: Path(name).read_bytes() for name in WRITTEN if os.path.exists(name)}
                    self.assertEqual(after == before, has_begun)

    def test_what_the_script_moves_over_the_jobs_files_is_not_deleted_unless_it_has_made_that(self):
        write({"input/rows": "1", "table": "2"})
        begin_training(age=0)
        os.utime("out/log.csv"), os.utime("out/models/0.pt")
        with self.before_first_batch():
            os.replace("table", "out/log.csv")
            os.replace("input", "out/models")
        self.assertEqual((files(), Path("input/rows").read_text(), Path("table").read_text()), (WRITTEN, "1", "2"))

    def test_training_may_begin_while_the_script_starts(self):
        with self.before_first_batch():
            begin_training()
            shutil.rmtree("out")
        self.assertEqual(files(), WRITTEN)

    def test_files_from_before_the_job_and_its_own_ones_are_deleted(self):
        begin_training(age=-3600 * 10**9)
        with self.before_first_batch():
            shutil.rmtree("out")
        begin_training()
        with self.before_first_batch():
            with tempfile.TemporaryDirectory(dir=".") as folder, tempfile.NamedTemporaryFile(dir="."):
                subprocess.run(["touch", f"{folder}/of_a_child"], check=True)
            torch.save(1, "partial")
            os.rename("partial", "own.pt")
            os.remove("own.pt")
        self.assertEqual(os.listdir(), ["job"])

    def test_an_open_log_continues_the_real_file_without_its_header(self):
        begin_training()
        for mode, encode in (("w", str), ("w+", str), ("wb", str.encode)):
            write(WRITTEN)
            with self.subTest(mode), self.before_first_batch() as start, open("out/log.csv", mode) as log:
                log.write(encode("epoch\n"))
                start.end()
                log.write(encode("1\n"))
            self.assertEqual((files()["out/log.csv"], self.errors.getvalue()), ("epoch\n0\n1\n", ""))

    def test_so_does_one_that_was_opened_before_training_began_even_if_another_worker_has_made_it_anew(self):
        for deletes in ("", "rm out/log.csv;"):
            with self.subTest(deletes), self.before_first_batch() as start, open("out/log.csv", "w") as log:
                subprocess.run(f"{deletes} echo epoch > out/log.csv", shell=True, check=True)
                start.end()
                subprocess.run("echo 0 >> out/log.csv", shell=True, check=True)
                log.write("1\n")
            self.assertEqual(files()["out/log.csv"], "epoch\n0\n1\n")

    def test_the_log_says_which_new_contents_are_dropped(self):
        begin_training()
        with self.before_first_batch():
            write({"out/log.csv": "epoch\n", "out/models/0.pt": "initial"})
        self.assertRegex(self.errors.getvalue(), r"keeps its own \S+/0.pt; the script's new contents are dropped")

    def test_locks_are_shared(self):
        write({"lock": "17"})
        begin_training()
        with open("lock") as other, self.before_first_batch(), open("lock", "w") as own:
            fcntl.flock(other, fcntl.LOCK_EX)
            self.assertRaises(BlockingIOError, fcntl.flock, own, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self.assertRaises(FileExistsError, os.open, "lock", os.O_CREAT | os.O_EXCL | os.O_TRUNC)

    def test_caches_and_installed_packages_are_not_kept(self):
        begin_training()
        other = os.path.abspath("other")
        places = [mock.patch.dict(os.environ, {name: other}) for name in
                  ("HF_HOME", "HF_DATASETS_CACHE", "TORCH_HOME", "XDG_CACHE_HOME", "TMPDIR", "HOME")]
        for number, place in enumerate([*places, mock.patch.object(sys, "prefix", other),
                                        mock.patch("site.getsitepackages", lambda: [other])]):
            write({"other/.cache/file": "old"})
            with self.subTest(number), place, self.before_first_batch():
                shutil.rmtree("other/.cache")
                shutil.rmtree("out")
                self.assertEqual((os.listdir("other"), files()), ([], WRITTEN))

    def test_in_a_pod_only_the_files_of_common_volumes_are_kept(self):
        mounts = {"9 1 0:1 / / rw - overlay overlay rw": False,
                  "9 1 8:1 /pods/1/volumes/kubernetes.io~empty-dir/work /a\\040b rw - ext4 /dev/sda1 rw": False,
                  "9 1 0:2 / /a\\040b rw - tmpfs tmpfs rw": False, "9 1 0:3 / /a\\040b rw - nfs4 server:/ rw": True}
        for mount, is_common in mounts.items():
            write({"mounts": f"1 0 0:1 / / rw - overlay overlay rw\n{mount}\n"})
            with (self.subTest(mount), mock.patch.object(outputs, "_MOUNTS", Path("mounts")),
                  mock.patch.dict(os.environ, KUBERNETES_SERVICE_HOST="cluster")):
                self.assertEqual(outputs.Outputs().include("/a b/cfg.yaml"), is_common)
                os.environ["GRAPEVINE_STOP_FILE"] = "stop"
                self.assertTrue(outputs.Outputs().include("/a b/cfg.yaml"))

    def test_a_folder_is_not_kept_while_the_script_holds_a_lock_in_it(self):
        write({"cache/data/0": "old", "cache/data.incomplete/0": "cut", "cache/later": "old"})
        begin_training()
        with self.before_first_batch(), open("cache/lock", "w") as lock, open("lock", "w") as outer:
            fcntl.flock(outer, fcntl.LOCK_EX)
            fcntl.flock(lock, fcntl.LOCK_EX)
            write({"cache/data.incomplete/0": "new"})
            shutil.rmtree("cache/data")
            shutil.move("cache/data.incomplete", "cache/data")
            shutil.rmtree("out")
            fcntl.flock(lock, fcntl.LOCK_UN)
            os.remove("cache/later")
        self.assertEqual(sorted(os.listdir("cache")), ["data", "later", "lock"])
        self.assertEqual((Path("cache/data/0").read_text(), files()), ("new", WRITTEN))

    def test_moving_folders_leaves_nothing_for_the_next_worker(self):
        begin_training()
        for _ in range(2):
            with self.before_first_batch():
                if os.path.exists("out.bak"):
                    shutil.rmtree("out.bak")
                os.rename("out", "out.bak")
            with self.before_first_batch():
                write({"new/log.csv": "new"})
                shutil.rmtree("out")
                shutil.move("new", "out")
            self.assertEqual((sorted(os.listdir()), files()), (["job", "out"], WRITTEN))

    def test_a_folder_is_moved_to_the_place_of_a_deleted_one_that_had_no_files(self):
        os.makedirs("empty/models")
        begin_training()
        with self.before_first_batch():
            write({"new/log.csv": "new"})
            shutil.rmtree("empty")
            shutil.move("new", "empty")
        self.assertEqual(os.listdir("empty"), ["log.csv"])

    def test_it_completes_a_folder_that_a_lost_worker_was_preparing(self):
        write({"partial/0": "cut", "partial/stale": "cut"})
        begin_training()
        with self.before_first_batch():
            shutil.rmtree("partial")
            write({"partial/0": "new", "partial/1": "new"})
            os.rename("partial", "data")
        self.assertEqual({str(each): each.read_text() for each in Path().glob("[dp]a*/*")},
                         {"data/0": "new", "data/1": "new"})

    def test_the_log_says_what_was_not_deleted_and_how_to_turn_that_off(self):
        begin_training()
        with self.before_first_batch():
            shutil.rmtree("out")
        self.assertRegex(self.errors.getvalue(), r"its own \S+/out; the script has not deleted .*KEEP_FILES=0")
        subprocess.run([sys.executable, "-Bc", "import grapevine, shutil; shutil.rmtree('out')"], check=True,
                       env={**os.environ, "GRAPEVINE_HUB": "fake", "GRAPEVINE_KEEP_FILES": "0"})
        self.assertEqual(files(), {})

    def test_a_reader_goes_on_in_what_the_script_has_written(self):
        begin_training()
        with self.before_first_batch() as start:
            write({"out/log.csv": "abcd"})
            with open("out/log.csv", "rb", buffering=0) as reader:
                reader.read(2)
                start.end()
                self.assertEqual(reader.read(), b"cd")

    def test_a_memory_map_continues_in_the_real_file(self):
        begin_training()
        with self.before_first_batch():
            array = numpy.memmap("out/log.csv", mode="w+", shape=10_000)
        array[-1] = ord("!")
        self.assertEqual(files()["out/log.csv"], "epoch\n0\n".ljust(9_999, "\0") + "!")

    def test_a_file_in_which_the_script_seeks_is_no_log(self):
        for has_begun, seeks_early in ((False, False), (False, True), (True, False), (True, True)):
            if has_begun:
                begin_training()
            with self.subTest(has_begun=has_begun, seeks_early=seeks_early):
                with self.before_first_batch() as start, open("out/log.csv", "w") as status:
                    status.write("at the start")
                    if seeks_early:
                        status.seek(3)
                    start.end()
                    if not seeks_early:
                        status.seek(0)
                        status.write("at ")
                    status.write("9")
                    status.truncate()
                self.assertEqual(files()["out/log.csv"], "at 9")

    def test_a_wrapper_of_the_script_stays(self):
        begin_training()
        for module, name in ((builtins, "open"), (torch, "save"), (os, "rename")):
            self.stack.callback(setattr, module, name, getattr(module, name))
            with self.before_first_batch():
                setattr(module, name, wrapper := mock.Mock(wraps=getattr(module, name)))
            self.assertIs(getattr(module, name), wrapper)
        os.rename("out", "moved")
        self.assertEqual(files(), {})

    def test_open_has_its_usual_pickle_by_which_datasets_names_a_cache(self):
        usual = pickle.dumps(open)
        with self.before_first_batch():
            self.assertEqual(pickle.dumps(open), usual)

    def test_a_launcher_writes_for_real_once_its_child_trains(self):
        begin_training()
        with self.before_first_batch(), open("out/log.csv", "w") as log:
            begin_training(pod="late")
            log.write("1\n")
            log.flush()
            os.utime(log.fileno(), 2 * (time.time() + 60,))  # a file's time is coarse
            write({"out/models/0.pt": "final"})
        self.assertEqual(files(), {"out/log.csv": "epoch\n0\n1\n", "out/models/0.pt": "final"})

    def test_the_functions_work_as_built_in_ones_and_are_restored(self):
        before = open, os.remove, torch.save
        with self.before_first_batch():
            self.assertIs(pickle.loads(pickle.dumps(os.remove)), os.remove)
            type("Accessor", (), {"unlink": os.unlink})().unlink("out/log.csv")
            self.assertRaisesRegex(FileNotFoundError, "'out/log.csv'", os.remove, "out/log.csv")
        self.assertEqual((open, os.remove, torch.save), before)

    def test_a_chief_writes_for_real_from_its_first_batch_or_turn(self):
        def train(in_turn):
            model = torch.nn.Linear(1, 1)
            loader = grapevine.loader(range(10))
            grapevine.join(model, torch.optim.SGD(model.parameters()))
            for _ in grapevine.epochs(1):
                shutil.rmtree("out/models")
                if in_turn and grapevine.turn():
                    write({"out/log.csv": "turn"})
                for _ in loader:
                    write({} if in_turn else {"out/log.csv": "batch"})

        begin_training()
        for place in ("batch", "turn"):
            os.environ["GRAPEVINE_POD_UID"] = place
            with (self.job(batches(0), end(10)[:1]), self.before_first_batch() as start,
                  mock.patch.object(_job, "_late_start", start)):
                train(place == "turn")
                self.assertIsNotNone(outputs.read_marks().own_batch)
            self.assertEqual(files(), {**WRITTEN, "out/log.csv": place})

    def test_the_wheel_makes_plain_python_keep_them_and_imports_nothing_outside_a_job(self):
        wheel = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
        os.mkdir("site")
        for source, name in wheel["force-include"].items():
            shutil.copy(ROOT / source, f"site/{name}")
        begin_training()
        code = ("import site, sys; site.addsitedir('site'); import shutil; shutil.rmtree('out'); "
                "print('grapevine' in sys.modules, 'torch' in sys.modules)")
        inside = {**os.environ, "GRAPEVINE_HUB": "fake"}
        outside = {"PYTHONPATH": os.environ["PYTHONPATH"]}
        for environment, said, left in ((inside, "True False\n", WRITTEN), (outside, "False False\n", {})):
            self.assertEqual(subprocess.check_output([sys.executable, "-Bc", code], env=environment, text=True), said)
            self.assertEqual(files(), left)


if __name__ == "__main__":
    unittest.main()
