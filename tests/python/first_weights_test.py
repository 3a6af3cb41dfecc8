# labels: slow each_change
"""Starts a script's job from the model of another run."""

import shutil

import torch

from runs import RunTest


class Test(RunTest):
    def setUp(self):
        super().setUp()
        self.run_script("first_weights.py", "--name", "first", SEED="1", RATE="0.01")

    def before_next_start(self):
        """Returns the last weights."""
        for each in (*self.folder.glob("before-*"), *self.folder.glob("reference-*")):
            each.unlink()
        return torch.load(self.folder / "saved")

    def assert_start(self, of_model, of_reference):
        (before,), (reference,) = self.folder.glob("before-*"), self.folder.glob("reference-*")
        torch.testing.assert_close(torch.load(before), of_model, rtol=0, atol=0)
        torch.testing.assert_close(torch.load(reference), of_reference, rtol=0, atol=0)
        return before

    def test_all_workers_begin_with_its_weights_and_make_all_steps(self):
        trained = torch.load(self.folder / "saved")
        report = self.run_script("first_weights.py", "--from", "first", "--workers", "2", SEED="2", RATE="0",
                                 MEMBERS="2")
        self.assertEqual(report["samples"], 12)
        for file in "before-1", "before-2", "reference-1", "reference-2", "seen-1", "seen-2", "saved":
            torch.testing.assert_close(torch.load(self.folder / file), trained, rtol=0, atol=0)

    def test_what_the_script_changes_after_join_stays(self):
        trained = {**torch.load(self.folder / "saved"), "0.bias": torch.full([4096], 0.5)}
        self.run_script("first_weights.py", "--from", "first", "--workers", "2", SEED="2", RATE="0", MEMBERS="2",
                        BIAS="0.5")
        for file in "seen-1", "seen-2", "saved":
            torch.testing.assert_close(torch.load(self.folder / file), trained, rtol=0, atol=0)

    def test_a_resumed_script_has_its_checkpoints_weights_and_the_same_reference_or_an_error(self):
        trained = torch.load(self.folder / "saved")
        uid = self.run_script("first_weights.py", "--from", "first", RATE="0.01", SEED="2")["uid"]
        self.assertNotIn("kept", self.call("delete", "--yes", "first"))
        self.run_script("first_weights.py", "--resume", uid, RATE="0.01", SEED="3", STEPS="7")
        last = self.before_next_start()
        self.assertNotIn("warning", self.call("resume", RATE="0.01", SEED="4", STEPS="8"))
        before = self.assert_start(last, trained)
        shutil.rmtree(self.folder / "checkpoints" / uid / "from")
        before.unlink()
        self.run_script("first_weights.py", "--resume", uid, status=1, RATE="0.01", SEED="5", STEPS="10")
        self.assertIn("does not find the checkpoint of --from", (self.folder / "errors").read_text())
        self.assertEqual(list(self.folder.glob("before-*")), [])

    def test_master_weights_follow_the_checkpoint_that_join_loads(self):
        last = self.before_next_start()
        self.call("resume", RATE="0.01", SEED="1", STEPS="7")
        (before,) = self.folder.glob("before-*")
        torch.testing.assert_close(torch.load(before), last, rtol=0, atol=0)

    def test_a_damaged_record_does_not_lose_the_weights_of_join(self):
        trained = torch.load(self.folder / "saved")
        uid = self.run_script("first_weights.py", "--from", "first", RATE="0.01", SEED="2")["uid"]
        (self.folder / "checkpoints" / uid / "grapevine-run.json").write_text("x")
        last = self.before_next_start()
        self.run_script("first_weights.py", "--resume", uid, RATE="0.01", SEED="3", STEPS="7")
        self.assert_start(last, trained)

    def test_another_model_is_refused_with_the_tensor_that_differs(self):
        report = self.run_script("first_weights.py", "--from", "first", status=1, SEED="1", RATE="0", WIDTH="9")
        self.assertRegex((self.folder / "errors").read_text(), "does not fit the model: the shapes differ for 0.weight")
        self.assertEqual(report["samples"], 0)
