# labels: slow each_change frameworks two_cores also_oldest
"""Tests that scripts train on a pretended GPU under `grapevine run`."""

import unittest

import pretended_gpu
from runs import RunTest

ON_GPU = [pretended_gpu.__file__]


class Test(RunTest):
    def check(self, report):
        self.assertGreater(report["accuracy"], 0.9)
        self.assertGreater(report["exchanges"]["completed"], 2)
        self.assertEqual((report["members"]["joined"], report["members"]["lost"]), (2, 0))
        self.assertIn(", on pretended, 1 GiB\n", (self.folder / "output").read_text())

    def train(self, script):
        self.check(self.run_script(script, "--workers", "2", "--set", "failurePolicy.maxRestarts=0", through=ON_GPU,
                                   compiler=True))

    def test_a_plain_loop_of_two_ranks_beside_a_single_process(self):
        self.check(self.run_sizes(["ddp:2:10", "plain:1:10"], "--set", "failurePolicy.maxRestarts=0",
                                  script="cuda_loop.py", through=ON_GPU))
        self.assertIn(", on 2 x pretended, 1 GiB\n", (self.folder / "output").read_text())

    def test_steps_in_a_graph_are_exchanged_if_reported_and_refused_if_not(self):
        report = self.run_script("cuda_graph.py", "--workers", "1", "--set", "failurePolicy.maxRestarts=0", status=1,
                                 through=ON_GPU)
        self.assertIn("call grapevine.stepped() after each replay", report["message"])
        self.assertEqual(self.saved(), ["reported steps work"])

    def test_hugging_face(self):
        self.train("cuda_trainer.py")

    def test_lightning_evaluates_on_the_gpu_and_leaves_the_module_on_the_cpu(self):
        self.train("cuda_lightning.py")


if __name__ == "__main__":
    unittest.main()
