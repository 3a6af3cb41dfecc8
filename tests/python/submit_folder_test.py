"""Tests what `grapevine submit` packs, and what it does not."""

import base64
import io
import os
import pathlib
import random
import subprocess
import tarfile
import tempfile
import unittest
from unittest import mock

from grapevine._cli.submit.folder import check_script, pack
from grapevine._cli.submit.terminal import Problem

MIB = 2**20
KEY = "-----BEGIN " + "OPENSSH PRIVATE KEY-----\nbm90IGEga2V5\n"  # in halves, so that this file can be packed


class FolderTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.top = pathlib.Path(scratch.name).resolve()
        self.folder = self.top / "project"
        self.folder.mkdir()
        self.enterContext(mock.patch.dict(os.environ, HOME=scratch.name, XDG_CONFIG_HOME=scratch.name))

    def write(self, files):
        for name, content in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content.encode() if isinstance(content, str) else content)

    def git(self, *arguments, folder="."):
        subprocess.run(["git", *arguments], cwd=self.folder / folder, check=True, capture_output=True)

    def entries(self):
        with tarfile.open(fileobj=io.BytesIO(pack(self.folder, MIB).archive), mode="r:gz") as archive:
            return {entry.name: entry for entry in archive}

    def test_gitignore_is_heeded_with_and_without_a_repository(self):
        self.write({".gitignore": "*.log\n!keep.log\n/data/\n", "a.log": "", "keep.log": "", "data/x": "",
                    "lib/data/y": "", "lib/.gitignore": "z\n", "lib/z": "", "lib/__pycache__/y.pyc": ""})
        expected = {".gitignore", "keep.log", "lib/data/y", "lib/.gitignore"}
        self.assertEqual(self.entries().keys(), expected)
        self.assertFalse((self.folder / ".git").exists())
        self.git("init")
        self.assertEqual(self.entries().keys(), expected)
        self.assertIn(".git", pack(self.folder, MIB).left_out)

    def test_rules_above_the_folder_count_unless_they_ignore_all_of_it(self):
        self.git("init", folder="..")
        self.write({"../.gitignore": "*.log\n", "a.log": "", "train.py": ""})
        self.assertEqual(self.entries().keys(), {"train.py"})
        for rule in ("*\n", "project/\n"):
            self.write({"../.gitignore": rule})
            self.assertEqual(self.entries().keys(), {"a.log", "train.py"})

    def test_a_repository_that_ignores_all_but_some_files_keeps_its_rules(self):
        self.git("init")
        self.write({".git/info/exclude": "*\n!*.py\n", "notes.txt": "", "train.py": ""})
        self.assertEqual(self.entries().keys(), {"train.py"})

    def test_files_are_packed_as_they_are_now_and_not_as_git_has_them(self):
        self.write({"gone.py": "", "changed.py": "1"})
        self.git("init")
        self.git("add", ".")
        (self.folder / "gone.py").unlink()
        self.write({"changed.py": "123", "new.py": ""})
        self.assertEqual({name: entry.size for name, entry in self.entries().items()}, {"changed.py": 3, "new.py": 0})

    def test_a_repository_inside_is_packed_by_its_own_rules(self):
        self.write({"inner/.gitignore": "*.log\n", "inner/a.log": "", "inner/a.py": ""})
        self.git("init")
        self.git("init", folder="inner")
        self.assertEqual(self.entries().keys(), {"inner/.gitignore", "inner/a.py"})
        self.assertIn("inner/.git", pack(self.folder, MIB).left_out)

    def test_secrets_are_left_out_and_named_even_if_git_tracks_or_ignores_them(self):
        secrets = {".env": "", "conf/.env.local": "", "conf/id_rsa": "", "TLS.KEY": "", "deploy.pem": KEY,
                   "account.json": '{"private_key": "' + KEY.replace("\n", "\\n") + '"}',
                   "login.py": f"token = 'hf_{'a' * 34}'", "cluster.yaml": "client-key-data: " + "A" * 60}
        harmless = {".gitignore": ".env\n", "ca.pem": "-----BEGIN CERTIFICATE-----\nAAAA", "keys.py": "", "env.py": ""}
        self.write({**secrets, **harmless, ".aws/credentials": ""})
        self.git("init")
        self.git("add", ".")
        self.assertEqual(self.entries().keys(), harmless.keys())
        self.assertEqual(pack(self.folder, MIB).left_out.keys(), {*secrets, ".aws", ".git"})

    def test_environments_and_checkpoints_of_runs_are_left_out(self):
        run = "checkpoints/7a2ddaee-2249-41c5-9a65-f562c9b97784"
        self.write({"venv/pyvenv.cfg": "", "venv/lib/a.py": "", f"{run}/1.safetensors": "", "checkpoints/load.py": ""})
        packed = pack(self.folder, MIB)
        self.assertEqual((packed.names, packed.left_out.keys()), (["checkpoints/load.py"], {"venv", run}))

    def test_private_files_of_runs_are_left_out_at_any_depth(self):
        uid = "7a2ddaee-2249-41c5-9a65-f562c9b97784"
        runs = {f"out/{uid}": ["machines.json"], f"a/b/checkpoints/{uid}": [], uid: [".lock"],
                "out/renamed": [".lock", "logs/grapevine.log"]}
        self.write({f"{run}/{name}": "" for run, names in runs.items() for name in (*names, "secret")})
        state = '{"format":1,"token":"a"}'
        private = {"copy/machines.json": state, "copy/machines.json.Ab3xYz": state, "token": f"{'k7' * 16}\n",
                   "join.sh": f"grapevine join head:1 --token {'k7' * 16}",
                   **{f"key{kind}.json": base64.b64encode(KEY.replace("OPENSSH ", kind).encode() * 2)
                      for kind in ("", "EC ", "RSA ")}}
        harmless = {f"data/{uid}/logs/a.txt": "", "machines.json": "[]", "md5": "a7" * 16}
        self.write({**private, **harmless, ".grapevine/1a2b": "", "home/.grapevine/1a2b": ""})
        packed = pack(self.folder, MIB)
        self.assertEqual(packed.names, list(harmless))
        self.assertEqual(packed.left_out.keys(), {*runs, *private, ".grapevine", "home/.grapevine"})
        for inside in (*runs, ".grapevine"):
            with self.assertRaisesRegex(Problem, "private files of grapevine run"):
                pack(self.folder / inside, MIB)

    def test_links_are_kept_only_if_they_lead_to_what_is_packed(self):
        self.write({"lib/a.py": "", ".env": "", "../outside": ""})
        links = {"file": "lib/a.py", "lib/absolute": self.folder / "lib/a.py", "folder": "lib", "secret": ".env",
                 "out": "../outside", "dangling": "nothing", "loop": "loop"}
        for name, target in links.items():
            (self.folder / name).symlink_to(target)
        os.mkfifo(self.folder / "pipe")
        self.assertEqual({name: entry.linkname for name, entry in self.entries().items()},
                         {"lib/a.py": "", "file": "lib/a.py", "lib/absolute": "a.py", "folder": "lib"})
        self.assertEqual(pack(self.folder, MIB).left_out.keys(), {".env", "secret", "out", "dangling", "loop"})

    def test_a_tracked_folder_that_became_a_link_is_not_followed(self):
        self.write({"data/a": ""})
        self.git("init")
        self.git("add", ".")
        (self.folder / "data").rename(self.top / "data")
        (self.folder / "data").symlink_to(self.top / "data")
        self.assertEqual(self.entries(), {})

    def test_random_folders_arrive_unchanged(self):
        for seed in range(10):
            chance = random.Random(seed)
            self.folder = self.top / str(seed)
            words = ["".join(chance.choices("ab -\"'\n*#é雪\\", k=chance.randint(1, 60))) for _ in range(12)]
            files = {"/".join([*chance.sample(words[:4], chance.randint(0, 3)), word]): chance.randbytes(100)
                     for word in words[4:] if word not in words[:4]}
            self.write(files)
            program = chance.choice(list(files))
            (self.folder / program).chmod(0o700)
            with self.subTest(seed=seed), tarfile.open(fileobj=io.BytesIO(pack(self.folder, MIB).archive)) as archive:
                self.assertEqual({entry.name: (archive.extractfile(entry).read(), entry.mode) for entry in archive},
                                 {name: (files[name], 0o755 if name == program else 0o644) for name in files})

    def test_the_limit_is_for_the_packed_size(self):
        self.write({"zeros": bytes(5 * MIB)})
        self.assertEqual(pack(self.folder, MIB).names, ["zeros"])
        self.write({"data/noise": random.Random(1).randbytes(MIB)})
        with self.assertRaisesRegex(Problem, r"(?s)zeros \(5.0 MiB\), data/ \(1.0 MiB\).*in an image.*on a volume"):
            pack(self.folder, MIB)

    def test_a_script_that_would_be_missing_is_refused_with_the_reason(self):
        self.write({".gitignore": "ignored.py\n", "ignored.py": "", "keyed.py": KEY, "src/a.py": "", "../up.py": ""})
        (self.folder / "link").symlink_to("src")
        packed = pack(self.folder, MIB)
        for script in ("./src/a.py", "link/a.py", "/app/train.py"):
            check_script(self.folder, packed, script)
        for script, reason in {"ignored.py": "git ignores it", "keyed.py": "contains a key",
                               "typo.py": "there is no", "../up.py": "is outside"}.items():
            with self.assertRaisesRegex(Problem, reason):
                check_script(self.folder, packed, script)

    def test_a_repository_that_git_cannot_read_is_an_error(self):
        self.git("init")
        (self.folder / ".git/config").write_text("[broken")
        with self.assertRaisesRegex(Problem, "git cannot read the repository"):
            pack(self.folder, MIB)

    def test_a_machine_without_git_is_told_so(self):
        with mock.patch.dict(os.environ, PATH=str(self.top)), self.assertRaisesRegex(Problem, "install git"):
            pack(self.folder, MIB)


if __name__ == "__main__":
    unittest.main()
