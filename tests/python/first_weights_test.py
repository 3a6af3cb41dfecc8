# labels: slow each_change
"""Starts a script's job from the model of another run."""

import torch

from runs import RunTest


class Test(RunTest):
    def setUp(self):
        super().setUp()
        self.run_script("first_weights.py", "--name", "first", SEED="1", RATE="0.01")

    def test_all_workers_begin_with_its_weights_and_make_all_steps(self):
        trained = torch.load(self.folder / "saved")
        report = self.run_script("first_weights.py", "--from", "first", "--workers", "2", SEED="2", RATE="0",
                                 MEMBERS="2")
        self.assertEqual(report["samples"], 12)
        for file in "before-1", "before-2", "seen-1", "seen-2", "saved":
            torch.testing.assert_close(torch.load(self.folder / file), trained, rtol=0, atol=0)

    def test_another_model_is_refused_with_the_tensor_that_differs(self):
        report = self.run_script("first_weights.py", "--from", "first", status=1, SEED="1", RATE="0", WIDTH="9")
        self.assertRegex((self.folder / "errors").read_text(), "does not fit the model: the shapes differ for 0.weight")
        self.assertEqual(report["samples"], 0)
