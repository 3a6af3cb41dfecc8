"""Builds the Secrets that hold a job's folder and variables, and the text that --dry-run prints."""
from __future__ import annotations

import argparse
import base64
import json
import os
import pathlib

from . import start, yaml_text
from .job import START, Object, run_in_folder, set_variables, suffix

HEADER = "# Written by grapevine submit --dry-run\n"
_START_FILE = pathlib.Path(start.__file__).read_bytes()
MAX_ARCHIVE_BYTES = 2**20 - len(_START_FILE)  # a Secret holds 1 MiB
# kubectl apply copies an object into an annotation, which holds 256 KiB. In base64, a part takes 240 KiB.
_PART_BYTES = 180 * 2**10


def _secret(job: Object, purpose: str, content: dict[str, bytes], reproducible: bool) -> Object:
    """It is immutable, so a `reproducible` name changes with the content.

    Other names are random, since the Secret of a deleted job may still exist.
    """
    data = {key: base64.b64encode(value).decode() for key, value in content.items()}
    name = job["metadata"]["name"]
    metadata = {"name": f"{name}-{purpose}-{suffix(json.dumps(data).encode() if reproducible else None)}",
                "labels": {"grapevine.dev/job-name": name}}
    if namespace := job["metadata"].get("namespace"):
        metadata["namespace"] = namespace
    return {"apiVersion": "v1", "kind": "Secret", "immutable": True, "metadata": metadata, "data": data}


def add_secrets(job: Object, options: argparse.Namespace, archive: bytes) -> list[Object]:
    """Returns the Secrets with the values of --env and with the command's folder, and makes the job use them."""
    made = []
    if variables := dict(options.env):
        # The keys are numbers, since a variable's name may have characters that a key must not have.
        values = {str(index): os.fsencode(value) for index, value in enumerate(variables.values())}
        made.append(_secret(job, "env", values, options.dry_run))
        set_variables(job, variables, made[0])
    if options.command:
        size = _PART_BYTES if options.dry_run else MAX_ARCHIVE_BYTES
        contents = [{start.part_name(index): archive[offset:offset + size]}
                    for index, offset in enumerate(range(0, len(archive), size))]
        contents[0][START] = _START_FILE
        parts = [_secret(job, f"folder-{index}", content, options.dry_run) for index, content in enumerate(contents)]
        run_in_folder(job, options.command, parts)
        made += parts
    return made


def text_of(objects: list[Object]) -> str:
    return HEADER + yaml_text.write(objects)
