# labels: also_oldest
"""Tests `python -m grapevine` with commands and child processes. None of these tests starts a job."""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import uuid
import venv
from unittest import main, mock

import grapevine
from fake_sidecar import SidecarTest

HAS_CALLBACK = "from grapevine import _job; print(_job.automatic)"
CAN_JOIN = "from grapevine import _job; print(_job.can_join())"
# Like `trl`, it has no handler for SIGTERM.
LAUNCHER = """import subprocess, sys
children = [subprocess.Popen([sys.executable, "-c", code]) for code in sys.argv[1:]]
sys.exit(max([each.wait() for each in children]))
"""
# Runs until SIGTERM, or until its input is closed.
RANK = """import os, select, signal, sys
from grapevine._job import launcher
signal.signal(signal.SIGTERM, lambda *_: sys.exit(os.write(1, b"left\\n") and 0))
launcher.register({ranks})
os.write(1, b"ready\\n")
while not select.select([0], [], [], 0.1)[0]: pass
"""
# The fork server and the loader's process get SIGTERM, as at a shutdown. The script prints what it reads.
FORK_SERVER = """import multiprocessing, os, signal, time, torch
from grapevine._data.signals import shield_all_loaders
class Parents(torch.utils.data.Dataset):
    def __len__(self): return 20
    def __getitem__(self, index):
        os.kill(os.getppid(), signal.SIGTERM)
        os.kill(os.getpid(), signal.SIGTERM)
        return os.getppid()
def sleep(started):
    started.set()
    time.sleep(600)
if __name__ == "__main__":
    multiprocessing.set_start_method("forkserver")
    shield_all_loaders()
    servers = list(torch.utils.data.DataLoader(Parents(), None, num_workers=1))
    other = multiprocessing.Process(target=sleep, args=(started := multiprocessing.Event(),))
    other.start(), started.wait(), other.terminate(), other.join()
    early = multiprocessing.Process(target=sleep, args=(started,))
    early.start(), early.terminate(), early.join()
    print(len(servers), len(set(servers) - {os.getpid()}), other.exitcode, early.exitcode)
"""


def write(name, text, mode=0o755):
    path = pathlib.Path(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


class Test(SidecarTest):
    def setUp(self):
        super().setUp()
        write("bin/launch", f"#!{sys.executable}\n{LAUNCHER}")
        write("launch.py", LAUNCHER)
        self.outside = {"PATH": f"{os.getcwd()}/bin:{os.defpath}", "PYTHONPATH": os.environ["PYTHONPATH"],
                        "PYTHONDONTWRITEBYTECODE": "1"}
        self.inside = {**self.outside, "GRAPEVINE_HUB": "fake", "GRAPEVINE_POD_UID": str(uuid.uuid4())}

    def run_it(self, *arguments, environment=None, status=0):
        ended = subprocess.run([sys.executable, "-m", "grapevine", *arguments], env=environment or self.inside,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual(ended.returncode, status, ended.stdout)
        return ended.stdout.strip()

    def terminate(self, launcher, *children):
        """Sends SIGTERM once each child has printed a line. Returns the exit status and the rest of the output."""
        with subprocess.Popen([sys.executable, "-m", "grapevine", launcher, *children], env=self.inside, text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            for _ in children:
                self.assertEqual(process.stdout.readline(), "ready\n")
            process.terminate()
            process.wait(120)
            process.stdin.close()
            return process.returncode, process.stdout.read()

    def test_children_of_a_command_a_script_and_a_module_get_the_callback(self):
        write("run.sh", '#!/bin/sh\nlaunch "$@"\n')
        for launcher in (["launch"], ["launch.py"], ["-m", "launch"], ["./run.sh"], [sys.executable, "launch.py"]):
            with self.subTest(launcher):
                self.assertEqual(self.run_it(*launcher, HAS_CALLBACK), "True")

    def test_outside_a_job_the_environment_is_unchanged(self):
        code = "import os; print(sorted(os.environ.items()))"
        plain = subprocess.check_output([sys.executable, "launch.py", code], env=self.outside, text=True).strip()
        for launcher in ("launch", "launch.py"):
            self.assertEqual(self.run_it(launcher, code, environment=self.outside), plain)

    def test_a_script_in_the_current_folder_comes_before_a_command(self):
        os.mkdir("launch")
        self.assertEqual(self.run_it("launch", "print('command')"), "command")
        write("launch/__main__.py", "print('folder')")
        self.assertEqual(self.run_it("launch"), "folder")
        shutil.rmtree("launch")
        write("launch", "#!/no/such/python\nprint('file')")
        self.assertEqual(self.run_it("launch"), "file")

    def test_errors_name_the_command(self):
        write("bin/broken", "#!/no/such/python\n")
        write("train.sh", "#!/bin/sh\n", mode=0o644)
        for environment in (self.inside, self.outside):
            for word, message in (("lunch", "'lunch' is neither a script nor a command on the PATH$"),
                                  ("train.sh", "cannot start train.sh: Permission denied"),
                                  ("broken", r"cannot start \S+/broken: No such file"), ("--help", "^usage")):
                self.assertRegex(self.run_it(word, environment=environment, status=1), message)

    def test_the_exit_status_is_that_of_the_command(self):
        self.run_it("launch", "raise SystemExit(7)", status=7)
        self.run_it("sh", "-c", "kill -KILL $$", status=128 + signal.SIGKILL)

    def test_another_sitecustomize_still_runs(self):
        write("own/sitecustomize.py", "print('own'); value = 3")
        self.inside["PYTHONPATH"] += ":own"
        said = self.run_it(sys.executable, "-c", f"import sitecustomize; print(sitecustomize.value); {HAS_CALLBACK}")
        self.assertEqual(sorted(said.split()), ["3", "True", "own", "own"])

    def test_a_package_in_the_current_folder_reaches_children_and_other_pythons_are_not_disturbed(self):
        venv.create("other", symlinks=True)
        os.symlink(pathlib.Path(grapevine.__file__).parent, "grapevine")
        del self.inside["PYTHONPATH"]
        self.assertEqual(self.run_it("launch", HAS_CALLBACK), "True")
        code = "import sys; print('grapevine' in sys.modules)"
        self.assertEqual(self.run_it("sh", "-c", f'cd other; bin/python -c "{code}"'), "False")

    def test_children_of_a_process_that_has_connected_are_outside_the_job(self):
        def child_can_join():
            return subprocess.check_output([sys.executable, "-c", CAN_JOIN], text=True).strip()

        with self.job():
            self.assertEqual(child_can_join(), "True")
            grapevine._job.current()
            self.assertTrue(grapevine._job.can_join())
            self.assertEqual(child_can_join(), "False")
            with mock.patch.dict(os.environ, GRAPEVINE_POD_UID="of a job that the script starts"):
                self.assertEqual(child_can_join(), "True")

    def test_sigterm_goes_to_all_ranks_and_the_launcher_exits_normally(self):
        for launcher in ("launch", "launch.py"):
            with self.subTest(launcher):
                self.assertEqual(self.terminate(launcher, *2 * [RANK.format(ranks=2)]), (0, "left\nleft\n"))

    def test_sigterm_goes_to_the_launcher_until_all_ranks_have_connected(self):
        for launcher, status in (("launch", 128 + signal.SIGTERM), ("launch.py", -signal.SIGTERM)):
            for child in ("import sys; print('ready', flush=True); sys.stdin.read()", RANK.format(ranks=2)):
                with self.subTest(launcher):
                    self.assertEqual(self.terminate(launcher, child), (status, ""))

    def test_a_loader_of_the_fork_server_survives_sigterm_and_other_processes_can_be_terminated(self):
        write("train.py", FORK_SERVER)
        self.assertEqual(self.run_it("train.py"), f"20 1 {-signal.SIGTERM} {-signal.SIGTERM}")

    def test_the_status_is_refused_in_a_loaders_process_that_does_not_know_it(self):
        write("train.py", "import grapevine, torch\n"
                          "def seed(_): grapevine.status()\n"
                          "if __name__ == '__main__':\n"
                          "    list(torch.utils.data.DataLoader([1], num_workers=1, worker_init_fn=seed))")
        self.assertIn("status() is unknown in this process of a DataLoader", self.run_it("train.py", status=1))
        self.run_it("train.py", environment=self.outside)

    def test_the_processes_of_loader_do_not_run_the_script_again(self):
        write("train.py", "import grapevine; print(sum(grapevine.loader(range(5), num_workers=1)).item())")
        self.assertEqual(self.run_it("train.py", environment=self.outside), "10")

    def test_loader_keeps_the_start_method_that_the_script_has_chosen(self):
        passed = grapevine.loader(range(5), num_workers=1, multiprocessing_context="forkserver")
        self.assertEqual(passed.multiprocessing_context.get_start_method(), "forkserver")
        write("train.py", "import grapevine, multiprocessing; multiprocessing.set_start_method('spawn')\n"
                          "print(grapevine.loader(range(5), num_workers=1).multiprocessing_context)")
        self.assertEqual(self.run_it("train.py", environment=self.outside), "None")

    def test_torchrun_picks_a_free_port(self):
        code = "from torch.distributed.run import parse_args; print(parse_args(['train.py']).standalone)"
        self.assertEqual(self.run_it("launch", code).splitlines()[-1], "True")

    def test_torchrun_is_left_alone_in_a_command_for_several_nodes(self):
        code = "import os; print(os.environ.get('PET_STANDALONE'))"
        for options, found in (("--nnodes 2", "None"), ("--nnodes=1:4", "None"), ("--num_machines 10", "None"),
                               ("--nnodes 1", "1"), ("--master-port 29500", "1")):
            self.assertEqual(self.run_it(sys.executable, "-c", code, *options.split()), found, options)

    def test_a_process_cannot_connect_after_another_one_of_its_worker_has_given_the_result(self):
        write("run.sh", f"""#!/bin/sh
            {sys.executable} -c 'from grapevine._job import launcher; launcher.note_result()'
            {sys.executable} -c 'import grapevine; grapevine.status()'""")
        self.assertIn("another process of this worker has already trained the job", self.run_it("./run.sh", status=1))


if __name__ == "__main__":
    main()
