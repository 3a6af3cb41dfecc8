"""Tests how `./dev setup programs` treats the system, with a fake apt and a fake /etc/os-release."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]
TOOLCHAIN = {"g++": "16.2.0", "cmake": "cmake version 4.10.1", "python3": "Python 3.15.1"}


class SetupTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bin = self.home / "bin"
        self.bin.mkdir()
        for name in ("dirname", "env", "sort", "uname", "rm", "mkdir", "chmod", "ln"):
            (self.bin / name).symlink_to(shutil.which(name))
        self.program("sudo", 'exec "$@"')
        self.program("dpkg-query", "echo binutils installed")
        for name, version in TOOLCHAIN.items():
            self.program(name, f"echo {version}")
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
        self.assertIn("install -y --no-install-recommends ninja-build ", ended.stdout)  # without binutils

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

    def test_an_old_tool_is_refused_without_micromamba(self):
        for name, version in {"g++": "12.2.0", "cmake": "cmake version 3.25.1", "python3": "Python 3.9.2"}.items():
            with self.subTest(name):
                self.program(name, f"echo {version}")
                ended = self.setup("ID=debian VERSION_ID=12")
                self.program(name, f"echo {TOOLCHAIN[name]}")
                self.assertEqual(ended.returncode, 1)
                self.assertIn("needs GCC 16, CMake 4.4 and Python 3.15", ended.stderr)

    def test_micromamba_fetches_the_toolchain_only_if_a_tool_is_old(self):
        self.program("micromamba", 'echo "micromamba $*"; mkdir -p "$8/lib/gcc/a/16"; : >"$8/lib/gcc/a/16/specs"')
        self.assertNotIn("micromamba", self.setup("ID=debian VERSION_ID=12").stdout)
        self.program("g++", "echo 12.2.0")
        ended = self.setup("ID=debian VERSION_ID=12")
        self.assert_installed(ended)
        self.assertRegex(ended.stdout, r"--channel conda-forge .* gxx_impl_linux-\w+=16\n.* cmake=4.4 python=3.15")

    def test_a_system_without_apt_is_told_both_alternatives(self):
        (self.bin / "apt-get").unlink()
        ended = self.setup("ID=fedora VERSION_ID=43")
        self.assertEqual(ended.returncode, 1)
        self.assertRegex(ended.stderr, r"^dev: this system has no apt. Use the development container .*\n.* libgrpc")


if __name__ == "__main__":
    unittest.main()
