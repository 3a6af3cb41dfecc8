"""Tests that scripts train on a pretended GPU under `grapevine run`."""

import types
import unittest
import unittest.mock

import torch

import pretended_gpu
from box_test import box_of
from grapevine._trainers.loop import Loop
from runs import RunTest

ON_GPU = [pretended_gpu.__file__]


class Test(RunTest):
    def check(self, report):
        self.assertGreater(report["accuracy"], 0.9)
        self.assertGreater(report["exchanges"]["completed"], 2)
        self.assertEqual((report["members"]["joined"], report["members"]["lost"]), (2, 0))

    def train(self, script):
        self.check(self.run_script(script, "--workers", "2", "--set", "failurePolicy.maxRestarts=0", through=ON_GPU,
                                   compiler=True))

    def test_a_plain_loop_of_two_ranks_beside_a_single_process(self):
        self.check(self.run_sizes(["ddp:2:10", "plain:1:10"], "--set", "failurePolicy.maxRestarts=0",
                                  script="cuda_loop.py", through=ON_GPU))

    def test_steps_in_a_graph_are_exchanged_if_reported_and_refused_if_not(self):
        report = self.run_script("cuda_graph.py", "--workers", "1", "--set", "failurePolicy.maxRestarts=0", status=1,
                                 through=ON_GPU)
        self.assertIn("call grapevine.stepped() after each replay", report["message"])
        self.assertEqual(self.saved(), ["reported steps work"])

    def test_hugging_face(self):
        self.train("cuda_trainer.py")

    def test_hugging_face_keeps_the_best_model_without_a_copy_on_the_gpu(self):
        """It has been loaded before the final average, after an early stop at the end of an epoch."""
        from grapevine.transformers import _Job

        pretended_gpu.install()
        model = torch.nn.ParameterList([torch.ones(10), torch.nn.Parameter(torch.ones(1000), False)]).cuda()
        box, job, loop = box_of(model), object.__new__(_Job), object.__new__(Loop)
        loop._member, loop._gossip = types.SimpleNamespace(weights=types.SimpleNamespace(box=box)), unittest.mock.Mock()
        vars(job).update(gathered=False, _loop=loop, _gather=box.take, _objects={"model": model}, _scheduler=None,
                         _args=types.SimpleNamespace(load_best_model_at_end=True))
        peak = torch.cuda.max_memory_reserved()
        job.end(None)
        self.assertEqual((model[0].tolist(), torch.cuda.max_memory_reserved()), (10 * [1], peak))

    def test_lightning_evaluates_on_the_gpu_and_leaves_the_module_on_the_cpu(self):
        self.train("cuda_lightning.py")


if __name__ == "__main__":
    unittest.main()
