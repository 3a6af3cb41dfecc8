"""Packs the check of a GPU machine into one archive that Python runs. `./dev gpu-check` calls this.

usage: pack.py WHEEL CUDA_BUILD ARCHIVE

The programs with CUDA take their other libraries from the wheel, and CUDA's from PyTorch. Its cuDNN may lack
functions of the newer frontend that they never call, so they must be linked without `-z now`.
"""

import pathlib
import subprocess
import sys
import tempfile
import zipfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = ("grapevine-worker", "tests/bench/learner_bench", "tests/bench/exchange_bench",
            "tests/conformance/conformance_backend_cuda_test")
FILES = ("tests/gpu/*.py", "tests/gpu/programs/*.py", "tests/bench/gpt*.py", "tests/bench/effective.py",
         "tests/bench/torch_learner.py", "examples/*.yaml")
MOST_MIB = 55  # so that it can be sent to a borrowed machine in one piece


def pack(wheel: pathlib.Path, build: pathlib.Path, target: pathlib.Path) -> None:
    with zipfile.ZipFile(target, "w", zipfile.ZIP_DEFLATED) as archive, tempfile.TemporaryDirectory() as scratch:
        archive.write(ROOT / "tests/gpu/unpack.py", "__main__.py")
        archive.write(wheel, wheel.name, zipfile.ZIP_STORED)
        for program in (build / each for each in ("grapevine", *PROGRAMS)):
            subprocess.run(["strip", "-o", copy := pathlib.Path(scratch, program.name), program], check=True)
            subprocess.run(["patchelf", "--remove-rpath", copy], check=True)
            archive.write(copy, f"programs/{program.name}")
        for file in sorted(each for pattern in FILES for each in ROOT.glob(pattern)):
            archive.write(file, file.relative_to(ROOT))
    if (size := target.stat().st_size / 2**20) >= MOST_MIB:
        sys.exit(f"{target} must be smaller than {MOST_MIB} MiB, got {size:.1f}")


if __name__ == "__main__":
    pack(*map(pathlib.Path, sys.argv[1:]))
