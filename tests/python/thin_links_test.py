# labels: slow two_cores
"""Tests jobs whose members exchange rarely, or over thin links."""

import json
import os
import pathlib
import statistics
import subprocess
import sys
import unittest

from runs import RunTest

BENCH = pathlib.Path(__file__).parents[1] / "bench/thin.py"


class Test(RunTest):
    def test_what_an_exchange_changes_reaches_both_scripts_within_a_few_steps(self):
        report = self.run_script("at_once.py", "--workers", "2")
        for file in (self.folder / "trained").iterdir():
            steps = [[int(word) for word in line.split()] for line in file.read_text().splitlines()]
            ended = [step for step in range(1, len(steps) - 50) if steps[step][0] == steps[step - 1][0] + 1]
            changed = [step for step, (_, change) in enumerate(steps) if change]
            late = [min((each - step for each in changed if each >= step), default=50) for step in ended]
            self.assertGreater(len(late), 3)
            self.assertLess(statistics.median(late), 8, late)
        self.assertEqual(report["exchange"]["encoding"], "Float32")

    def test_a_late_worker_starts_with_the_initial_weights_only_if_they_are_its_own_and_recent(self):
        for how in ("equal", "other weights", "sets weights", "sets a buffer", "sets a flag", "half done"):
            with self.subTest(how), self.own_network(mtu=1500):
                report = self.run_script("late_joiner.py", "--workers", "2", "--set", "exchange.transport=GRPC",
                                         "--set", "script.worldSize=1",  # so that the first does not wait
                                         "--set", "script.averagedBuffers=[scale]",
                                         "--set", f"checkpoint.path=checkpoints/{how.replace(' ', '-')}", HOW=how)
                (self.folder / "stepped").unlink()
                self.assertEqual(json.loads((self.folder / "start.json").read_text()),
                                 {"trained": how != "equal", "frozen": 3, "lr": 0.5})
                self.assertAlmostEqual(report["metrics"]["weight"], 1, places=3)

    def run_behind(self, megabits, *options, job=("--members", "2", "--width", "96", "--steps", "600")):
        probe = "ip link add bridge0 type bridge && ip link add port0 type veth && " \
                "tc qdisc add dev port0 root tbf rate 1mbit burst 32kb latency 1s"
        if subprocess.run(["unshare", "--map-root-user", "--net", "sh", "-c", probe], capture_output=True).returncode:
            self.skipTest("needs unshare, tc and the right to make a network namespace")
        ended = subprocess.run([sys.executable, BENCH, "--build", os.environ["GRAPEVINE_PROGRAMS"], *job,
                                "--layers", "2", "--megabits", str(megabits), "--", *options],
                               capture_output=True, text=True, timeout=600)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return json.loads(ended.stdout)

    def test_members_choose_a_delta_on_a_thin_link_and_learn(self):
        for transport in ("Auto", "GRPC"):
            with self.subTest(transport):
                found = self.run_behind(6, "--set", f"exchange.transport={transport}",
                                        "--set", "script.learningRateScaling=Sqrt")
                self.assertEqual(found["exchange"]["encoding"], "Delta3")
                self.assertLess(found["exchange"]["megabits_per_second"], 12)
                self.assertEqual((found["settled_by"], found["members"]["lost"]), ("tree", 0))
                self.assertLess(found["loss"], 2.4, "it is 4.7 at first")

    def test_all_join_and_average_over_the_tree_where_a_frame_takes_many_seconds_in_a_short_queue(self):
        for transport in ("Auto", "GRPC"):
            with self.subTest(transport):
                found = self.run_behind(0.5, "--set", f"exchange.transport={transport}",
                                        job=("--members", "4", "--width", "64", "--steps", "200", "--burst", "4"))
                self.assertEqual((found["settled_by"], found["members"]["lost"]), ("tree", 0))


if __name__ == "__main__":
    unittest.main()
