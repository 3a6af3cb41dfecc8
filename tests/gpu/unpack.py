"""The archive's __main__.py: unpacks it, installs the wheel beside this Python's packages, and starts check.py."""

import os
import pathlib
import signal
import site
import subprocess
import sys
import tempfile
import venv
import zipfile


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="grapevine-") as name:
        root = pathlib.Path(name)
        with zipfile.ZipFile(pathlib.Path(__file__).parent) as archive:
            archive.extractall(root)
        venv.create(root / "venv", symlinks=True)
        [packages] = root.glob("venv/lib/*/site-packages")
        with zipfile.ZipFile(next(root.glob("*.whl"))) as wheel:  # the machine may have no pip
            wheel.extractall(packages)
        outer = [each for each in sys.path if each in (site.getusersitepackages(), *site.getsitepackages())]
        (packages / "outer.pth").write_text("".join(f"import site; site.addsitedir({each!r})\n" for each in outer))
        for program in (*packages.glob("grapevine/bin/*"), *root.glob("programs/*")):
            program.chmod(0o755)  # a zip file's modes are lost
        (root / "tmp").mkdir()
        signal.signal(signal.SIGINT, lambda *_: None)  # check.py gets it too, and ends what it has started
        return subprocess.run([root / "venv/bin/python", root / "tests/gpu/check.py", *sys.argv[1:]],
                              env={**os.environ, "TMPDIR": str(root / "tmp")}).returncode


if __name__ == "__main__":
    sys.exit(main())
