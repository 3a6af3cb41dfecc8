#!/usr/bin/env python3
"""Tests on a CPU, with small programs in place of the real ones, that gpu.py wastes no minute of a GPU."""

import contextlib
import io
import json
import os
import pathlib
import random
import shutil
import sys
import tempfile
import unittest
import unittest.mock

import gpu

REPORT = {"samples_per_second": 100, "training_seconds": 1, "seconds": 2, "accuracy": 0.95, "members": {"lost": 0},
          "samples": 8, "exchanges": {"completed": 1, "seconds_p50": 0.1}}
PROGRAMS = {
    gpu.LEARNER: """
case "$*" in
*"resnet50 --batch 256 "*"--rounds 1 "*) echo "the GPU is full"; exit 1;;
*) echo '{"samples_per_second": 1000, "seconds_to_first_step": 1}';;
esac""",
    gpu.CONFORMANCE: """
case $1 in
--gtest_list_tests) printf 'Card.\n  A\n  B  # of two\n';;
*) for test in $(echo "${1#*=}" | tr : ' '); do echo "[       OK ] $test (1 ms)"; done;;
esac""",
    "tests/bench/exchange_bench": """
cp "$FOLDER"/output/* "$FOLDER/so_far"
echo "exchange 1.5 ms" """,
    "grapevine": f"""
[ -n "$LD_LIBRARY_PATH" ] || exit 5
echo "$#: $*" >>"$FOLDER/runs"
for word; do
  shift
  [ "$before" != --report ] || echo '{json.dumps(REPORT)}' >"$word"
  [ "$word" != -- ] || exec "$@"
  before=$word
done""",
    "grapevine-worker": "exit 1",
    "tools/nvidia-smi": "echo a card",
    "tools/ncu": """
echo '"ID","Kernel Name","gpu__time_duration.sum","dram__bytes.sum"'
echo '"1","void RunBody<&Mix>","1,000","2,000"'""",
    "tools/compute-sanitizer": "echo ERROR SUMMARY: 0 errors",
    "tools/python": """
[ -z "$LD_LIBRARY_PATH" ] || exit 5
case "$*" in
*mem_get_info*) echo held; exec sleep 1000;;
*flop_rate*) echo '{"flop_rate": 1, "byte_rate": 1, "flop": 1, "bytes": 1, "least_seconds": 1}';;
*torch_learner.py*) echo '{"way": "eager", "samples_per_second": 100}';;
*"import lightning") exit 1;;
*cuda_loop.py) echo "sanitizer: $TORCH_CUDA_SANITIZER" >>"$FOLDER/runs"
  [ -z "$(ls "$TRAINED")" ] && touch "$TRAINED/here";;
*"gpu_large_model.py stop") echo '{"way": "side stream", "step_ms": 80, "stop_ms": 2, "longer_ms": 3}';;
*pytorch.py*) exec "$GRAPEVINE_PROGRAMS/grapevine" run "two words" -- "$0" workload;;
*workload) echo "mlp: 0.99 of the plain script's samples/s";;
esac""",
}


class GpuTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        (self.folder / "so_far").mkdir()
        for name, text in PROGRAMS.items():
            self.make(name, text)
        environment = {"PATH": f"{self.folder}/tools:{os.environ['PATH']}", "FOLDER": str(self.folder)}
        exists = os.path.exists
        for patch in (unittest.mock.patch.dict(os.environ, environment),
                      unittest.mock.patch.object(sys, "executable", f"{self.folder}/tools/python"),
                      unittest.mock.patch("os.path.exists", lambda path: path != "/dev/nvidiactl" and exists(path))):
            patch.start()
            self.addCleanup(patch.stop)
        os.environ.pop("LD_LIBRARY_PATH", None)

    def make(self, name: str, text: str) -> None:
        program = self.folder / name
        program.parent.mkdir(parents=True, exist_ok=True)
        program.write_text(f"#!/bin/sh\n{text}\n")
        program.chmod(0o755)

    def run_main(self, *arguments: str) -> int:
        command = ["gpu.py", "--programs", self.folder, "--output", self.folder / "output", *arguments]
        with unittest.mock.patch.object(sys, "argv", list(map(str, command))), \
                contextlib.redirect_stdout(io.StringIO()) as printed:
            try:
                return gpu.main()
            finally:
                self.printed = printed.getvalue()

    def sections(self) -> list[str]:
        return [line[:-1] for line in self.printed.splitlines() if line[:-1] in gpu.SECTIONS]

    def test_runs_all_in_order_and_writes_each_figure_at_once(self) -> None:
        self.assertEqual(self.run_main("--dataset-path", "cifar10"), 0, "a bar is missed")
        self.assertEqual(self.sections(), list(gpu.SECTIONS))
        self.assertEqual((self.folder / "output/log.txt").read_text(), self.printed)
        log = (self.folder / "so_far/log.txt").read_text()
        self.assertIn("what gossip leaves", log)
        self.assertTrue(self.printed.startswith(log))
        figures = [row["what"] for row in json.loads((self.folder / "so_far/results.json").read_text())]
        self.assertEqual(figures[0], "device")
        self.assertIn("what gossip leaves of the samples/s, GRPC", figures)
        self.assertIn("exchange.perStep=1 --set exchange.transport=GRPC", (self.folder / "runs").read_text())

    def test_takes_ten_minutes_at_most(self) -> None:
        self.assertLessEqual(sum(gpu.SECTIONS.values()) + gpu.COLD_START, 600)

    def test_ends_at_once_if_the_programs_fail(self) -> None:
        self.make(gpu.LEARNER, "echo the GPU is on fire; exit 3")
        with self.assertRaisesRegex(SystemExit, "nothing else can work"):
            self.run_main()
        self.assertEqual(self.sections(), ["basics"])
        self.assertIn("the GPU is on fire", (self.folder / "output/log.txt").read_text())

    def test_goes_on_after_programs_that_hang_or_talk_nonsense(self) -> None:
        self.make(gpu.LEARNER, """
case "$*" in
*mlp*) echo $$ >"$FOLDER/hangs"; sleep 1000;;
*) echo '{"samples_per_sec';;
esac""")
        self.make("grapevine", "echo nonsense")
        self.make("tests/bench/exchange_bench", "echo exchange fast ms")
        with unittest.mock.patch.multiple(gpu, COLD_START=0, SECTIONS=gpu.SECTIONS | {"basics": 3}):
            self.assertEqual(self.run_main(), 1)
        self.assertEqual(self.sections(), list(gpu.SECTIONS))
        self.assertIn("programs start, and train: mlp: not in time", self.printed)
        self.assertIn("resnet50, batch 256, BFloat16, samples/s: none", self.printed)
        self.assertIn("gossip: broke off", self.printed)
        with self.assertRaises(ProcessLookupError):
            os.kill(int((self.folder / "hangs").read_text()), 0)

    def test_a_test_that_ends_its_process_hides_no_other(self) -> None:
        tests = 2 * gpu.PROCESSES
        self.make(gpu.CONFORMANCE, f"""
[ $1 != --gtest_list_tests ] || {{ echo Card.; seq -f '  T%g' {tests}; exit; }}
for test in $(echo "${{1#*=}}" | tr : ' '); do
  [ $test != Card.T1 ] || exit 3
  echo "[       OK ] $test (1 ms)"
done""")
        self.assertEqual(self.run_main("conformance"), 1)
        self.assertIn(f"{tests - 1} OK, 1 ended its process (3) of {tests}", self.printed)

    def test_only_our_own_programs_get_the_packed_libraries(self) -> None:
        self.assertEqual(self.run_main("scripts"), 0)
        self.assertIn("mlp: with gossip, of the plain script's samples/s: 0.99", self.printed)
        self.assertIn("8: run two words -- env", (self.folder / "runs").read_text())

    def test_scripts_train_in_each_loop_that_is_installed(self) -> None:
        self.assertEqual(self.run_main("scripts"), 0)
        for line in ("a plain loop, 2 workers: accuracy 0.95", "the Trainer, 2 workers: accuracy 0.95",
                     "Lightning is left out", "a hand-over stops training, ms: 2 (bar <= 10: holds)",
                     "steps between exchanges: 4.00, with steps of 250 ms"):
            self.assertIn(line, self.printed)
        self.assertEqual((self.folder / "runs").read_text().count("sanitizer: 1"), 1)

    def test_a_script_that_fails_misses_a_bar_and_hides_no_other(self) -> None:
        self.make("tools/python", 'case "$*" in *cuda_trainer.py|*stop) exit 3;; esac')
        self.assertEqual(self.run_main("scripts"), 1)
        for line in ("exit status 3", "Lightning, 2 workers: accuracy", "a hand-over stops training: none"):
            self.assertIn(line, self.printed)

    def test_each_part_of_an_archive_fits_beside_the_working_tree(self) -> None:
        for name in gpu.PROGRAMS:
            shutil.copy("/bin/true", self.folder / name)
        (self.folder / "samples").write_bytes(random.Random(1).randbytes(700_000))
        with unittest.mock.patch("gpu.tree_bytes", return_value=(1 << 20) - 300_000):
            self.run_main("--pack", f"{self.folder}/archive", "--add", f"{self.folder}/samples", "--most", "1")
        parts = [part.stat().st_size for part in self.folder.glob("archive*")]
        self.assertGreater(sum(parts), 700_000)
        self.assertLessEqual(max(parts), 300_000)

    def test_the_working_tree_is_what_git_does_not_ignore(self) -> None:
        if not (gpu.ROOT / ".git").exists():
            self.skipTest("not a checkout")
        size = gpu.tree_bytes()
        self.assertGreater(size, (gpu.ROOT / "docs/page.png").stat().st_size)
        self.assertLess(size, 64 << 20)


if __name__ == "__main__":
    unittest.main()
