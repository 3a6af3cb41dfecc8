# labels: slow each_change frameworks also_earlier also_oldest
"""Tests the world size that a script's own code gets, each in a process that looks like a worker of a job of three."""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import textwrap
import unittest

TOP = "import os\nsize = int(os.environ.get('WORLD_SIZE', 1))\n"
JOIN = "\nimport sys; sys.modules['grapevine']._job.check_world_size(has_framework={})\n"
FRAMEWORK, OWN_LOOP = JOIN.format(True), JOIN.format(False) + "def unused(): import grapevine; grapevine.join()\n"
TORCHRUN = {"WORLD_SIZE": "2", "RANK": "1", "LOCAL_RANK": "1"}
AUTOMATIC, PLAIN = ("-m", "grapevine", "train.py"), ("train.py",)


class Test(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.write("site-packages/sitecustomize.py", "import grapevine")  # as the wheel's grapevine.pth does

    def write(self, name, source):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(textwrap.dedent(source))

    def start(self, source, command=AUTOMATIC, **variables):
        self.write("train.py", source)
        environment = {**os.environ, "GRAPEVINE_HUB": "fake", "GRAPEVINE_WORLD_SIZE": "3",
                       "GRAPEVINE_POD_UID": self.folder.name,
                       "PYTHONPATH": f"{self.folder}/site-packages:{os.environ['PYTHONPATH']}", **variables}
        return subprocess.run([sys.executable, *command], cwd=self.folder, env=environment, text=True, timeout=600,
                              capture_output=True)

    def output(self, *args, **variables):
        ended = self.start(*args, **variables)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return json.loads(ended.stdout)

    def assert_refused(self, text, *args, **variables):
        self.assertRegex(self.start(*args, **variables).stderr, f"Unsupported: .*{text}")

    def test_the_variable_counts_all_ranks_of_all_workers_before_any_import(self):
        source = TOP + FRAMEWORK + ("print([24 // size, int(os.getenv('WORLD_SIZE')), int(os.environ['LOCAL_RANK']), "
                                    "int('WORLD_SIZE' in os.environ)])")
        self.assertEqual(self.output(source), [8, 3, 0, 1])
        self.assertEqual(self.output(source, **TORCHRUN), [4, 6, 1, 1])

    def test_a_job_of_one_worker_changes_nothing(self):
        self.assertEqual(self.output(TOP + "print(int('WORLD_SIZE' in os.environ))", GRAPEVINE_WORLD_SIZE="1"), 0)

    def test_a_script_of_lightning_is_known_before_it_imports_that(self):
        source = TOP + "k = 6 // size\ndef f(): import lightning" + FRAMEWORK + "print(k)"
        self.assertEqual(self.output(source, PLAIN), 2)

    def test_libraries_and_child_processes_get_the_real_variable(self):
        self.write("site-packages/library.py", TOP)
        self.assertEqual(self.output(TOP + textwrap.dedent("""
            import library, subprocess
            copies = [None, os.environ, os.environ.copy(), {**os.environ}, dict(os.environ.items())]
            print([size, library.size, *(int(subprocess.check_output("echo $WORLD_SIZE", shell=True, env=each))
                                         for each in copies)])"""), **TORCHRUN), [6] + 6 * [2])

    def test_the_installed_package_whose_command_runs_is_the_script(self):
        self.write("site-packages/program/settings.py", TOP)
        self.write("site-packages/program/__main__.py", "from .settings import size; print(size)")
        self.assertEqual(self.output("", ("-m", "grapevine", "-m", "program")), 3)

    def test_an_own_loop_gets_its_workers_ranks(self):
        for command in PLAIN, AUTOMATIC:
            self.assertEqual(self.output(TOP + "k = 6 // size\ndef f(): import lightning" + OWN_LOOP + "print(k)",
                                         command, **TORCHRUN), 3)

    def test_a_script_that_only_divides_its_data_keeps_all_of_it(self):
        source = TOP + "rank = int(os.getenv('RANK', 0))\nrows = [1, 2, 3][rank::size]" + FRAMEWORK + "print(rows)"
        self.assertEqual(self.output(source), [1, 2, 3])

    def test_a_script_that_computes_with_the_length_of_its_part_is_refused(self):
        source = TOP + "rows = [1, 2, 3][int(os.getenv('RANK', 0))::size]\ndict(max_steps=len(rows))" + FRAMEWORK
        self.assert_refused("train.py:3, .*train.py:4, which 3 workers share", source)

    def test_another_use_of_that_length_gives_a_warning(self):
        source = (TOP + "rows = [1, 2, 3][int(os.getenv('RANK', 0))::size]\ntotal = 2 * len(rows)" + FRAMEWORK
                  + "import json; sys.modules['grapevine']._job.warn_of_length(lambda *both: print(json.dumps(both)))")
        self.assertRegex(" ".join(self.output(source)), "LengthOfPart .*train.py:4 is 3 times that under DDP")

    def test_a_script_that_needs_both_numbers_is_refused(self):
        both = "rows = [1, 2, 3][int(os.getenv('RANK', 0))::size]\nk = 6 // size\n"
        self.assert_refused(r"train.py:3, .*train.py:4; use grapevine.status\(\).world_size", TOP + both + FRAMEWORK)
        self.assert_refused("this worker's ranks", FRAMEWORK + TOP + both)

    def test_a_script_that_makes_a_process_group_needs_torchrun(self):
        source = TOP + "k = 6 // size\ndef start():\n  if size > 1: dist.init_process_group()" + FRAMEWORK + "print(k)"
        self.assert_refused("torchrun --standalone", source)
        self.assertEqual(self.output(source, WORLD_SIZE="1", RANK="0"), 2)

    def test_a_script_that_finds_no_process_group_does_not_take_its_default(self):
        source = textwrap.dedent("""
            import torch.distributed as dist
            size, rank = (dist.get_world_size(), dist.get_rank()) if dist.is_initialized() else (1, 0)
            k = 6 // size
            """)
        self.assertEqual(self.output(source + FRAMEWORK + "print([k, rank])"), [2, 0])
        self.assert_refused("train.py:5", source + "if dist.is_initialized(): dist.barrier()" + FRAMEWORK)

    def test_compiled_code_may_ask_for_the_ranks(self):
        self.assertEqual(self.output(OWN_LOOP + textwrap.dedent("""
            import os, torch, torch.distributed as dist
            dist.init_process_group("gloo", world_size=1, rank=0, store=dist.HashStore())
            @torch.compile(backend="eager", fullgraph=True)
            def add(x):
                return x + dist.is_initialized() + dist.get_world_size() + dist.get_rank() + int(os.getenv("A", "1"))
            print(add(torch.zeros(())).item())""")), 3)

    def test_a_number_that_turns_out_to_be_wrong_is_refused(self):
        self.write("loop.py", OWN_LOOP)
        self.write("data.py", "def part(rows, rank, world_size): return rows[rank::world_size]")
        self.assert_refused("import the module that calls grapevine.join", TOP + "import loop")
        self.assert_refused("data.py:1.*import it earlier", TOP + "import data" + FRAMEWORK)
        self.assert_refused("world size of 1, but the job has 3", TOP + "k = 6 // size" + FRAMEWORK, PLAIN)
        self.assert_refused("world size of 3, but the job has 6",
                            TOP + "k = 6 // size\nos.environ['WORLD_SIZE'] = '2'" + FRAMEWORK)

    def test_a_child_checks_the_number_with_which_its_parent_has_computed(self):
        self.write("child.py", FRAMEWORK + TOP + "print(size)")
        parent = TOP + "import sys\nk = 6 // size\nsys.exit(os.system(sys.executable.join(['%s ', ' child.py'])))"
        self.assertEqual(self.output(parent % ""), 3)
        self.assert_refused("has read a world size of 3, but the job has 6", parent % "WORLD_SIZE=2")

    def test_the_frameworks_tell_the_script_the_jobs_size_and_each_other_the_workers(self):
        self.write("site-packages/library.py", "def get(owner, name): return getattr(owner, name)")
        self.assertEqual(self.output("""
            import accelerate, library, lightning, torch, transformers
            args = transformers.TrainingArguments("out", use_cpu=True, report_to=[], per_device_train_batch_size=5)
            trainer, fit = transformers.Trainer(torch.nn.Linear(1, 1), args), lightning.Trainer(accelerator="cpu")
            asked = [(args, "world_size"), (trainer.accelerator, "num_processes"), (fit, "world_size"),
                     (trainer.accelerator.state, "num_processes"), (accelerate.PartialState(), "num_processes"),
                     (fit, "num_devices"), (fit.strategy, "world_size")]
            torch.distributed.init_process_group("gloo", world_size=1, rank=0, store=torch.distributed.HashStore())
            print([[getattr(*each) for each in asked], [library.get(*each) for each in asked],
                   torch.distributed.get_world_size(), trainer.get_total_train_batch_size(args)])
            """), [7 * [3], 7 * [1], 3, 15])


if __name__ == "__main__":
    unittest.main()
