"""Tests how `./dev setup programs` treats the system, with a fake apt and a fake /etc/os-release."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]


class SetupTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bin = self.home / "bin"
        self.bin.mkdir()
        for name in ("dirname", "env"):
            (self.bin / name).symlink_to(shutil.which(name))
        self.program("sudo", 'exec "$@"')
        self.program("dpkg-query", "echo cmake installed")
        self.apt()
        onednn = self.home / ".cache/grapevine/onednn/lib"
        onednn.mkdir(parents=True)
        (onednn / "libdnnl.so").touch()
        (self.home / "dev").write_text((SOURCE / "dev").read_text().replace("/etc/os-release", "./os-release"))

    def program(self, name, text):
        (self.bin / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.bin / name).chmod(0o755)

    def apt(self, failing="nothing"):
        self.program("apt-get", f'echo "apt-get $*"; case " $* " in *" {failing} "*) exit 100; esac')

    def setup(self, os_release):
        (self.home / "os-release").write_text(os_release.replace(" ", "\n"))
        return subprocess.run([shutil.which("bash"), self.home / "dev", "setup", "programs"], text=True,
                              capture_output=True, env={"HOME": str(self.home), "PATH": str(self.bin)})

    def assert_installed(self, ended):
        self.assertEqual(ended.returncode, 0, ended.stderr)
        self.assertIn("install -y --no-install-recommends ninja-build ", ended.stdout)  # without cmake

    def test_a_supported_system_gets_the_missing_packages_without_a_warning(self):
        for system in ("ID=debian VERSION_ID=12", 'ID=debian VERSION_ID="13"', "ID=ubuntu VERSION_ID=24.04"):
            with self.subTest(system):
                ended = self.setup(system)
                self.assert_installed(ended)
                self.assertNotIn("warning", ended.stderr)

    def test_another_system_with_apt_gets_a_warning_and_the_packages(self):
        for system, name in (("ID=ubuntu VERSION_ID=26.04", "ubuntu 26.04"),
                             ("ID=debian VERSION_CODENAME=forky", "debian forky")):
            with self.subTest(system):
                ended = self.setup(system)
                self.assert_installed(ended)
                self.assertRegex(ended.stderr, f"warning: .* trying anyway on {name}\n")

    def test_a_broken_package_source_does_not_stop_the_installation(self):
        self.apt(failing="update")
        self.assert_installed(self.setup("ID=debian VERSION_ID=13"))

    def test_a_failed_installation_names_the_development_container(self):
        self.apt(failing="install")
        ended = self.setup("ID=ubuntu VERSION_ID=22.04")
        self.assertEqual(ended.returncode, 1)
        self.assertRegex(ended.stderr, "apt could not install .* the development container")

    def test_a_system_without_apt_is_told_both_alternatives(self):
        (self.bin / "apt-get").unlink()
        ended = self.setup("ID=fedora VERSION_ID=43")
        self.assertEqual(ended.returncode, 1)
        self.assertRegex(ended.stderr, r"^dev: this system has no apt. Use the development container .*\n.* libgrpc")


if __name__ == "__main__":
    unittest.main()
