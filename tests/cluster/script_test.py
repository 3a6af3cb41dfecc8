"""A user's own PyTorch script in pods."""

import json
import os
import pathlib
import shutil
import sys
import unittest
import zipfile

from jobs import MODEST, JobTest, example
from kube import HARDENED, ROOT, SHELL, claim, eventually, kubectl, volumes

PYTHON = pathlib.Path(os.environ.get("GRAPEVINE_PYTHON", pathlib.Path.home() / ".cache/grapevine/python"))
INTERPRETER = os.path.realpath(sys.base_prefix)  # from which ./dev has made that environment
PACKAGES = "/environment/lib/python3.15/site-packages"  # in a pod
WHEELS = sorted((ROOT / "build/wheel").glob("*.whl"))
SCRIPT = "tests/python/scripts/digits.py"
EXAMPLE = "pytorch/cifar10.yaml"


def mount(claimed, path, **more):
    return {"name": claimed, "mountPath": path, "readOnly": True, **more}


@unittest.skipUnless(PYTHON.is_dir() and WHEELS, "needs `./dev tools python` and `./dev wheel`")
class ScriptTest(JobTest):
    def test_a_script_trains_while_scaled_and_drained(self):
        folder = volumes() / "script"
        self.fill(folder)
        data = volumes() / "data"
        shutil.rmtree(data, ignore_errors=True)
        data.mkdir()
        data.chmod(0o777)  # fsGroup does not change a folder of the node
        # Instead of an image with Python, containers see this machine's.
        claims = {"system": "/usr", "python": INTERPRETER, "environment": str(PYTHON), "script": "script",
                  "data": "data"}
        for name, path in claims.items():
            claim(self, self.namespace, name, path)
        (container,) = json.loads(example(EXAMPLE))["spec"]["workers"]["template"]["spec"]["containers"]
        worker = {
            **container, "image": SHELL, "securityContext": HARDENED, "resources": MODEST,
            "command": ["/python/bin/python3", f"/script/{SCRIPT}"],
            "env": [{"name": "PYTHONPATH", "value": f"/script:{PACKAGES}"}, {"name": "EPOCHS", "value": "1000"},
                    {"name": "REST", "value": "0.2"},  # after each epoch, so that the job does not end by itself
                    {"name": "ENOUGH", "value": "/script/enough"},
                    {"name": "SAVED", "value": "saved"}],  # where the example saves its model
            "volumeMounts": [*container["volumeMounts"], mount("system", "/usr"),
                             mount("system", "/lib", subPath="lib"), mount("system", "/lib64", subPath="lib64"),
                             mount("python", "/python"), mount("environment", "/environment"),
                             mount("script", "/script"), {"name": "temporary", "mountPath": "/tmp"}]}
        self.start("script", EXAMPLE, workers={"replicas": 2, "minReplicas": 1, "template": {"spec": {
            "containers": [worker],
            "volumes": [{"name": "temporary", "emptyDir": {}}, *(
                {"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims)]}}})
        self.await_members("script", 2)
        kubectl("-n", self.namespace, "scale", "trainingjob/script", "--replicas=4")
        self.await_members("script", 4)
        self.drain_a_node_of("script")
        self.await_members("script", 4)
        eventually(lambda: self.assertGreater(self.progress("script", "dataEpoch"), 20))
        (folder / "enough").touch()
        job = self.await_success("script")
        self.assertGreater(float(job["status"]["result"]["accuracy"]), 0.9)
        self.assertEqual(job["status"]["workers"]["restarts"], 0)
        self.assertEqual(len((data / "saved").read_text().splitlines()), 1)

    @staticmethod
    def fill(folder):
        """With the package from its wheel, the script and its data."""
        shutil.rmtree(folder, ignore_errors=True)
        zipfile.ZipFile(WHEELS[-1]).extractall(folder)
        for program in (folder / "grapevine/bin").iterdir():
            program.chmod(0o755)  # a zip file's modes are lost
        for file in (SCRIPT, "worker/builtin/dataset/digits_samples.inc"):
            (folder / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / file, folder / file)
