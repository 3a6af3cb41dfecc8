"""`grapevine submit` from the small wheel, with a template of the platform team's."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time
import unittest
import zipfile

from jobs import MODEST, SYSTEM, JobTest
from kube import HARDENED, PATIENCE, ROOT, SHELL, apply, claim, eventually, get, kubectl, volumes
from script_test import INTERPRETER, PACKAGES, PYTHON, WHEELS, ScriptTest, mount

SMALL_WHEELS = sorted((ROOT / "build/wheel/small").glob("*.whl"))
COMMAND = "from grapevine._cli.programs import grapevine; grapevine()"  # as the wheel's command does
TRAIN = """\
print("the first line")
import torch
import grapevine
from data import samples

model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.05)
loader = grapevine.loader(samples, batch_size=8, shuffle=True)
grapevine.join(model, optimizer)
for _ in grapevine.epochs(20):
    for x, y in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(x), y).backward()
        optimizer.step()
grapevine.finish(lambda: {"loss": 0.25})
torch.save(model.state_dict(), "model.pt")  # the folder is writable
print("the last line")
"""
DATA = """\
import torch
x = torch.linspace(0, 1, 1024).reshape(256, 4)
samples = torch.utils.data.TensorDataset(x, x.sum(1, keepdim=True))
"""


@unittest.skipUnless(PYTHON.is_dir() and WHEELS and SMALL_WHEELS, "needs `./dev tools python` and `./dev wheel`")
class SubmitTest(JobTest):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.package, self.folder = pathlib.Path(scratch.name, "package"), pathlib.Path(scratch.name, "folder")
        zipfile.ZipFile(SMALL_WHEELS[-1]).extractall(self.package)
        self.folder.mkdir()
        self.models = volumes() / "models"
        shutil.rmtree(self.models, ignore_errors=True)
        self.models.mkdir()
        self.models.chmod(0o777)  # fsGroup does not change a folder of the node
        self.add_template()
        # The times that are printed should not include the start of the operator.
        eventually(lambda: self.assertTrue(get("pods", "-n", SYSTEM, "-l", "grapevine.dev/leader=true")["items"]))
        self.addCleanup(kubectl, "delete", "trainingjobs", "--all", "-n", self.namespace, "--cascade=foreground")

    def add_template(self):
        """Instead of an image with Python, its containers see this machine's."""
        ScriptTest.fill(volumes() / "wheel")
        claims = {"submit-system": "/usr", "submit-python": INTERPRETER, "submit-environment": str(PYTHON),
                  "submit-wheel": "wheel", "models": "models"}
        for name, path in claims.items():
            claim(self, self.namespace, name, path)
        kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "-n", self.namespace, f"--timeout={PATIENCE}s",
                *(f"pvc/{name}" for name in claims))
        worker = {
            "name": "pytorch", "image": SHELL, "securityContext": HARDENED, "resources": MODEST,
            "env": [{"name": "PATH", "value": "/python/bin"}, {"name": "PYTHONPATH", "value": f"/wheel:{PACKAGES}"}],
            "volumeMounts": [mount("submit-system", "/usr"), mount("submit-system", "/lib", subPath="lib"),
                             mount("submit-system", "/lib64", subPath="lib64"), mount("submit-python", "/python"),
                             mount("submit-environment", "/environment"),
                             mount("submit-wheel", "/wheel"), {"name": "models", "mountPath": "/models"},
                             {"name": "temporary", "mountPath": "/tmp"}]}
        self.addCleanup(kubectl, "delete", "podtemplate", "small", "-n", SYSTEM)
        apply({"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": "small", "namespace": SYSTEM},
               "template": {"spec": {"containers": [worker], "volumes": [{"name": "temporary", "emptyDir": {}}, *(
                   {"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims)]}}})

    def submit(self, *arguments):
        """The exit status, and what the terminal shows. Prints each line with the seconds since the start."""
        print()
        began, lines = time.monotonic(), []
        with subprocess.Popen([PYTHON / "bin/python", "-c", COMMAND, "submit", "-n", self.namespace, *arguments],
                              cwd=self.folder, env={**os.environ, "PYTHONPATH": str(self.package)}, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            limit = threading.Timer(PATIENCE, process.kill)
            limit.start()
            for line in process.stdout:
                lines.append(line)
                print(f"{time.monotonic() - began:5.1f} s  {line}", end="", flush=True)
            limit.cancel()
        return process.returncode, "".join(lines)

    def test_a_folder_trains_and_the_terminal_shows_its_logs_and_its_end(self):
        for name, text in {"train.py": TRAIN, "data.py": DATA, ".env": "TOKEN=1",
                           "requirements.txt": "torch>=2\nnot-in-the-image\n"}.items():
            (self.folder / name).write_text(text)
        status, shown = self.submit("--template", "small", "--workers", "2", "--set", "workers.minReplicas=2", "--",
                                    "python", "train.py")
        self.assertEqual(status, 0)
        self.assertEqual(sorted(re.findall(r"\[(.*)\] the first line", shown)), ["0-0", "1-0"])
        self.assertEqual(shown.count("] the last line"), 1)
        self.assertEqual(shown.count("are missing in the image: not-in-the-image;"), 1)
        self.assertLess(shown.index("are missing in the image"), shown.index("the first line"))
        self.assertIn("left out (may contain secrets): .env", shown)
        self.assertRegex(shown, r"joined: \d worker")
        self.assertNotIn(" info ", shown)
        model = re.search(r"the model is in \S+, which is (\S+) on the PersistentVolumeClaim models", shown)
        self.assertTrue((self.models / model[1]).is_file())

        name = re.search(r"following the job (\S+)", shown)[1]
        status, shown = self.submit("--attach", name)
        self.assertEqual((status, shown.count("] the last line")), (0, 1))
        secrets = ("secrets", "-n", self.namespace, "-l", f"grapevine.dev/job-name={name}")
        self.assertEqual(len(get(*secrets)["items"]), 1)
        kubectl("delete", "trainingjob", name, "-n", self.namespace)
        eventually(lambda: self.assertEqual(get(*secrets)["items"], []))

        # An image without the package. This is no test of its own, since claims take long to be bound again.
        status, shown = self.submit("--template", "small", "--env", f"PYTHONPATH={PACKAGES}", "--set",
                                    "failurePolicy.maxRestarts=1", "--", "python", "train.py")
        self.assertEqual(status, 1)
        self.assertEqual(len(re.findall(r"(?m)^grapevine: the image's Python, \S+ cannot import", shown)), 1)
        self.assertIn("-0-1 ended with exit status 2", shown)
