"""Tests that load_checkpoint gives the whole model or raises."""

import json
import pathlib
import tempfile
import unittest
import zlib

import torch
from torch import nn
from torch.nn.utils import prune

import grapevine
from grapevine._compat import undo_patches
from grapevine._compat.torch import before_loads
from grapevine._weights.loads import Loads
from grapevine._weights.state import write_state
from grapevine._weights.tensors import model_tensors, slots
from single import Single

FROZEN = "0123456789abcdef"


def network(outputs=1):
    """That of tests/promises/stored/train.py."""
    return nn.Sequential(nn.Linear(4, 8), nn.BatchNorm1d(8), nn.ReLU(), nn.Linear(8, outputs))


def write(path, tensors, objects=None, **metadata):
    """Adds the metadata, as the sidecar does."""
    memory = write_state(objects or {}, tensors, Single())
    memory.close()
    end = 8 + int.from_bytes(memory.map[:8], "little")
    header = json.loads(memory.map[8:end])
    header["__metadata__"] |= metadata
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(len(text).to_bytes(8, "little") + text + memory.map[end:])


class LoadCheckpointTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.path = pathlib.Path(folder.name, "uid/1.safetensors")
        self.frozen = self.path.parent / f"frozen/{FROZEN}.safetensors"
        self.saved = network()
        tensors = self.saved.state_dict()
        frozen = {"0.weight": tensors.pop("0.weight")}
        write(self.path, tensors, {"optimizers": [{"moment": torch.ones(2)}]}, format="grapevine checkpoint 3",
              frozen=FROZEN)
        write(self.frozen, frozen)

    def refuses(self, message, model=None):
        self.assertRaisesRegex(grapevine.Error, message, grapevine.load_checkpoint, model or network(), self.path)

    def test_loads_both_files_also_through_a_link(self):
        link = self.path.parents[1] / "latest"
        link.symlink_to(self.path)
        for path in (str(self.path), link):
            grapevine.load_checkpoint(model := network(), path)
            torch.testing.assert_close(model.state_dict(), self.saved.state_dict(), rtol=0, atol=0)

    def test_loads_several_models_and_their_masks(self):
        saved, models = [network(), network(2)], [network(), network(2)]
        prune.l1_unstructured(saved[1][0], "weight", 0.5)
        write(self.path, dict(model_tensors(saved)), format="grapevine checkpoint 2")
        grapevine.load_checkpoint(models, self.path)
        torch.testing.assert_close(dict(model_tensors(models)), dict(model_tensors(saved)), rtol=0, atol=0)

    def test_loads_the_extra_state_of_a_module(self):
        class Scaled(nn.Linear):
            scale = 1.0

            def get_extra_state(self):
                return torch.tensor(self.scale)

            def set_extra_state(self, state):
                self.scale = state.item()

        saved = Scaled(2, 2)
        saved.scale = 3.0
        write(self.path, saved.state_dict(), format="grapevine checkpoint 2")
        grapevine.load_checkpoint(model := Scaled(2, 2), self.path)
        self.assertEqual(model.scale, 3.0)

    def test_a_job_notices_that_its_script_has_loaded_other_weights(self):
        loads = Loads(list(slots([model := network()])), {})
        self.addCleanup(undo_patches)
        before_loads(loads.before_load)
        grapevine.load_checkpoint(model, self.path)
        self.assertTrue(loads.are_in_model())

    def test_loads_the_checkpoints_of_releases(self):
        for release in ("0.2.0", "0.3.0", "0.4.0", "0.5.0"):
            run = pathlib.Path(__file__).parents[1] / "promises/stored" / release
            uid = json.loads((run / "script.json").read_text())["uid"]
            grapevine.load_checkpoint(model := network(), max(run.glob(f"checkpoints/{uid}/*.safetensors")))
            self.assertTrue(model[1].running_mean.any())

    def test_names_a_file_that_is_cut_or_missing(self):
        for end in (-1, 20, 0):
            self.frozen.write_bytes(self.frozen.read_bytes()[:end])
            self.refuses(f"{FROZEN}.safetensors is damaged")
        self.frozen.unlink()
        self.refuses(f"needs its frozen tensors in .*{FROZEN}.*checkpoint.selfContained")

    def test_refuses_other_metadata(self):
        write(self.path, {}, format="grapevine checkpoint 3", frozen="../1")
        self.refuses("malformed")
        write(self.path, {}, format="grapevine checkpoint 9")
        self.refuses("got the format 'grapevine checkpoint 9'")

    def test_names_a_tensor_that_does_not_match_its_checksum(self):
        tensors = self.saved.state_dict()
        rows = [zlib.crc32(bytes(tensors[name].reshape(-1).view(torch.uint8).tolist())) for name in sorted(tensors)]
        table = torch.tensor([list(each.to_bytes(4, "little")) for each in (0, *rows)], dtype=torch.uint8)
        write(self.path, {**tensors, "__checksums__": table}, format="grapevine checkpoint 4")
        grapevine.load_checkpoint(network(), self.path)
        tensors["3.bias"] += 1
        write(self.path, {**tensors, "__checksums__": table}, format="grapevine checkpoint 4")
        self.refuses("is damaged: the tensor 3.bias does not match its checksum")

    def test_refuses_another_model(self):
        self.refuses("the file lacks 4.weight, 4.bias", network().append(nn.Linear(1, 1)))
        self.refuses("the model lacks 3.weight, 3.bias", network()[:3])
        self.refuses("the shapes differ for 3.weight, 3.bias", network(2))  # which copy_ would broadcast
        self.refuses("the shapes differ for 3.weight$", network()[:3].append(nn.Linear(7, 1)))
        self.refuses("the meta device", network().to("meta"))


if __name__ == "__main__":
    unittest.main()
