# labels: slow each_change also_oldest
"""Takes the model out of a script's run, with `grapevine export` and with `load_checkpoint`."""

import json
import pathlib
import runpy
import shutil
import sys

import torch
from safetensors.torch import load_file

import grapevine
from runs import SCRIPTS, RunTest

STORED = SCRIPTS.parents[1] / "promises/stored"


class Test(RunTest):
    def test_a_strict_load_takes_a_model_with_tied_weights(self):
        report = self.run_script("tied_head.py", "--name", "tied")
        trained = torch.load(self.folder / "saved")
        make_model = runpy.run_path(SCRIPTS / "tied_head.py")["make_model"]
        self.call("export", "tied", "model.safetensors")
        exported, loaded = make_model(), make_model()
        exported.load_state_dict(load_file(self.folder / "model.safetensors"), strict=True)
        grapevine.load_checkpoint(loaded, self.folder / "checkpoints" / report["uid"])
        for model in exported, loaded:
            torch.testing.assert_close(model.state_dict(), trained, rtol=0, atol=0)
        with self.assertRaisesRegex(grapevine.Error, "has no checkpoint"):
            grapevine.load_checkpoint(loaded, self.folder / "checkpoints")

    def test_the_newest_checkpoint_of_a_folder_is_found_among_a_users_files(self):
        file = pathlib.Path(self.run_script("tied_head.py")["final_checkpoint"])
        file.rename(file.with_name("best.safetensors"))
        for name in "000000000000000", "5", "2027.best":
            file.with_name(f"{name}.safetensors").write_text("it must not be read")
        for other in STORED.glob("0.5.0/checkpoints/*/*.safetensors"):
            shutil.copy(other, file.parent)
        model = runpy.run_path(SCRIPTS / "tied_head.py")["make_model"]()
        grapevine.load_checkpoint(model, file.parent)
        torch.testing.assert_close(model.state_dict(), torch.load(self.folder / "saved"), rtol=0, atol=0)

    def test_a_run_of_the_last_release_resumes_with_its_command_and_then_without(self):
        before = json.loads((STORED / "0.5.0/script.json").read_text())
        shutil.copytree(STORED / "0.5.0/checkpoints", self.folder / "checkpoints")
        self.call("resume", before["uid"][:8], "--", sys.executable, STORED / "train.py", "5")
        self.call("resume")
        run = json.loads(self.call("show", "--json"))
        self.assertEqual([run["uid"], run["name"], run["state"]], [before["uid"], "train-1", "Succeeded"])
        self.assertEqual(run["result"]["steps"], before["metrics"]["steps"] * 5 / 4)
