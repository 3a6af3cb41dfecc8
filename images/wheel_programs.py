"""Builds the programs for a wheel, which has them in grapevine/bin and oneDNN and GCC's libraries in grapevine/lib.
The library that the package loads for weights on the CPU lies beside the programs.

Outside Linux, or with GRAPEVINE_SMALL_WHEEL set, the result is the small wheel: it has no programs, installs on any
platform, and has the dependencies of `grapevine submit`.
"""

import os
import pathlib
import platform
import subprocess
import sys
import tempfile
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

SMALL = sys.platform != "linux" or bool(os.environ.get("GRAPEVINE_SMALL_WHEEL"))


class ProgramsHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable":
            return  # a checkout's programs are found by $GRAPEVINE_WORKER or on PATH
        if SMALL:
            build_data["dependencies"] += self.metadata.core.optional_dependencies["submit"]
            return
        self.installed = tempfile.TemporaryDirectory()
        if subprocess.run([f"{self.root}/dev", "programs", self.installed.name]).returncode != 0:
            sys.exit(1)  # the reason has been printed
        build_data["tag"] = f"py3-none-linux_{platform.machine()}"
        build_data["force_include"].update({
            str(path): f"grapevine/{path.relative_to(self.installed.name)}"
            for path in pathlib.Path(self.installed.name).rglob("*") if path.is_file()})

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if version != "editable" and not SMALL:
            self.installed.cleanup()
