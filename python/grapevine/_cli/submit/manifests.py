"""Builds the ConfigMaps that hold a job's folder, and the text that --dry-run prints."""

import base64
import pathlib

from . import start, yaml_text
from .job import START, Object, suffix

HEADER = "# Written by grapevine submit --dry-run\n"
_START_TEXT = pathlib.Path(start.__file__).read_text(encoding="utf-8")
MAX_ARCHIVE_BYTES = 2**20 - len(_START_TEXT.encode())  # a ConfigMap holds 1 MiB
# kubectl apply copies an object into an annotation, which holds 256 KiB. In base64, a part takes 240 KiB.
_PART_BYTES = 180 * 2**10


def config_map(job: Object, name: str, part: bytes, index: int = 0) -> Object:
    """Holds one part of the archive. That of the first part also has the program that unpacks them."""
    metadata = {"name": name, "labels": {"grapevine.dev/job-name": job["metadata"]["name"]}}
    if namespace := job["metadata"].get("namespace"):
        metadata["namespace"] = namespace
    return {"apiVersion": "v1", "kind": "ConfigMap", "immutable": True, "metadata": metadata,
            **({} if index else {"data": {START: _START_TEXT}}),
            "binaryData": {start.part_name(index): base64.b64encode(part).decode()}}


def config_maps_to_apply(job: Object, archive: bytes) -> list[Object]:
    """Small enough for kubectl apply. They are immutable, so their names change with their content."""
    content = _START_TEXT.encode() + archive
    name = f"{job['metadata']['name']}-folder-{suffix(content)}"
    return [config_map(job, f"{name}-{index}", archive[offset:offset + _PART_BYTES], index)
            for index, offset in enumerate(range(0, len(archive), _PART_BYTES))]


def text_of(objects: list[Object]) -> str:
    return HEADER + yaml_text.write(objects)
