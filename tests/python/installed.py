"""Imitates an installed package, whose entry points Lightning looks for."""

import pathlib
import tomllib

PROJECT = pathlib.Path(__file__).parents[2] / "pyproject.toml"


def write_entry_points(folder):
    """Writes what an installer leaves. Returns the folder, for PYTHONPATH."""
    installed = folder / "grapevine_train-0.dist-info"
    installed.mkdir(parents=True)
    (installed / "METADATA").write_text("Metadata-Version: 2.1\nName: grapevine-train\nVersion: 0\n")
    groups = tomllib.loads(PROJECT.read_text())["project"]["entry-points"]
    (installed / "entry_points.txt").write_text("\n".join(
        f"[{group}]\n" + "\n".join(f"{name} = {value}" for name, value in entries.items())
        for group, entries in groups.items()))
    return folder
