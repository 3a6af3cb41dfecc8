"""Keeps up with objects of the API server."""

import json
import time
from collections.abc import Iterator

from .cluster import SILENT_SECONDS, ApiError, Cluster
from .job import Object

_WATCH_SECONDS = SILENT_SECONDS - 10  # the server ends a watch before the client takes it for broken
_PAUSE_SECONDS = 1
_LONGEST_PAUSE_SECONDS = 10


def _watch_once(cluster: Cluster, path: str, selector: dict[str, str]) -> Iterator[list[Object]]:
    listing = cluster.get(path, **selector)
    objects = {each["metadata"]["uid"]: each for each in listing["items"]}
    yield list(objects.values())
    try:
        for line in cluster.lines(path, watch="true", resourceVersion=listing["metadata"]["resourceVersion"],
                                  timeoutSeconds=str(_WATCH_SECONDS), **selector):
            event = json.loads(line)
            if event["type"] == "ERROR":
                return
            objects[event["object"]["metadata"]["uid"]] = event["object"]
            if event["type"] == "DELETED":
                yield list(objects.values())  # its last state may be new
                del objects[event["object"]["metadata"]["uid"]]
            yield list(objects.values())
    except (ApiError, ValueError):
        return  # the next list catches up, or tells what is wrong


def watch(cluster: Cluster, plural: str, selector: dict[str, str]) -> Iterator[list[Object] | ApiError]:
    """Yields all selected objects whenever one changes, or why they cannot be listed. Never ends."""
    pause = _PAUSE_SECONDS
    while True:
        try:
            yield from _watch_once(cluster, cluster.path(plural), selector)
            pause = _PAUSE_SECONDS
        except ApiError as error:
            yield error
            pause = min(2 * pause, _LONGEST_PAUSE_SECONDS)
        time.sleep(pause)
