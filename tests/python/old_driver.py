"""Imitates NVIDIA's driver 570, which is too old for CUDA 13. CUDA asks such a driver for its version only."""

import subprocess

SOURCE = """
int cuDriverGetVersion(int* version) { *version = 12080; return 0; }
int cuInit(unsigned flags) { return 0; }
"""


def make(folder):
    """Returns the folder for LD_LIBRARY_PATH."""
    (folder := folder / "driver").mkdir()
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", folder / "libcuda.so.1"], input=SOURCE, text=True,
                   check=True)
    return str(folder)
