"""A client for the Kubernetes API server of a kubeconfig.

The official client reads the kubeconfig, and handles TLS, proxies and authentication. Requests use its connections
directly, since its generated calls cannot resume a log from a timestamp, and differ between its versions.
"""

import json
import os
import pathlib
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

import urllib3
import yaml
from kubernetes import client, config

from .job import API_VERSION, Object, at
from .terminal import Problem

_CONNECT_SECONDS = 10
_RESPONSE_SECONDS = 40  # admission webhooks may take 30
_IDLE_SECONDS = 70  # a stream is reopened after this long without data, since a laptop may have slept
_WATCH_SECONDS = _IDLE_SECONDS - 10  # the server ends a watch before the client times out
_PAUSE_SECONDS, _MAX_PAUSE_SECONDS = 1, 10  # between two watches
_CONNECTIONS = 32
_OWN_NAMESPACE = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")


class ApiError(Exception):
    """A failed request. `code` is the HTTP status, or 0 if there was no response."""

    def __init__(self, code: int, message: str, details: Object | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.details = details or {}


def _read(file: str) -> Any:
    with open(file, "rb") as stream:  # in text mode, a YAML error would quote its line, which may hold a token
        return yaml.safe_load(stream)


def _load_files(configuration: Any, files: list[str], context: str | None) -> str:
    # Chooses the context as kubectl does: the first file that has one wins. The client would take the last file's.
    contents = {file: content for file in files if (content := _read(file))}
    context = context or next(filter(None, (each.get("current-context") for each in contents.values())), None)
    contexts: Object = {}
    for content in contents.values():
        for each in content.get("contexts") or []:
            contexts.setdefault(each["name"], each["context"])
    if context not in contexts:
        raise Problem(f"{os.pathsep.join(files)} has no {f'context {context}' if context else 'current context'}; "
                      f"pass --context with one of its contexts: {', '.join(contexts) or '(none)'}")
    config.load_kube_config(os.pathsep.join(contents), context, client_configuration=configuration)
    return str(contexts[context].get("namespace") or "default")


def _load(configuration: Any, kubeconfig: str | None, context: str | None) -> str:
    """Fills in the configuration as kubectl would, and returns the default namespace."""
    named = kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    files = [file for file in map(os.path.expanduser, named.split(os.pathsep)) if os.path.exists(file)]
    if not files and (kubeconfig or context or "KUBERNETES_SERVICE_HOST" not in os.environ):
        raise Problem(f"there is no kubeconfig at {named}; pass --kubeconfig or set KUBECONFIG")
    try:
        if files:
            return _load_files(configuration, files, context)
        config.load_incluster_config(client_configuration=configuration)
        return _OWN_NAMESPACE.read_text().strip()
    except Problem:
        raise
    except Exception as error:  # the client passes on whatever its parsers and plugins raise
        raise Problem(f"{named if files else 'the service account'} cannot be used: {error}") from None


class Cluster:
    """Thread-safe."""

    def __init__(self, kubeconfig: str | None, context: str | None, namespace: str | None) -> None:
        self._configuration = client.Configuration()
        default_namespace = _load(self._configuration, kubeconfig, context)
        self.namespace = namespace or default_namespace
        self._configuration.connection_pool_maxsize = _CONNECTIONS
        self._connections = client.ApiClient(self._configuration).rest_client.pool_manager
        self._login = threading.Lock()  # an expired token is renewed once
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)  # only a kubeconfig can ask for that

    def path(self, plural: str, name: str = "", namespace: str = "") -> str:
        """The path of one object or of all of a kind, by default in the job's namespace."""
        group = f"apis/{API_VERSION}" if plural in ("trainingjobs", "communicationgraphs") else "api/v1"
        parts = ("namespaces", namespace or self.namespace, plural, name)
        return f"/{group}/" + "/".join(urllib.parse.quote(str(part), safe="") for part in parts if part)

    def get(self, path: str, **query: str) -> Object:
        return self._call("GET", path, query)

    def create(self, plural: str, body: Object) -> Object:
        return self._call("POST", self.path(plural), {"fieldValidation": "Strict", "fieldManager": "grapevine"}, body)

    def delete(self, path: str, uid: str) -> None:
        self._call("DELETE", path, {}, {"preconditions": {"uid": uid}, "propagationPolicy": "Background"})

    def lines(self, path: str, **query: str) -> Iterator[bytes]:
        """Yields the lines of a stream as they arrive. Each ends with a newline, except possibly the last."""
        response = self._open("GET", path, query, None, _IDLE_SECONDS)
        pending = b""
        try:
            for chunk in response.stream(2**16):
                *complete, pending = (pending + chunk).split(b"\n")
                yield from (line + b"\n" for line in complete)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._no_response(error) from None
        finally:
            response.close()
            response.release_conn()
        if pending:
            yield pending

    def watch(self, plural: str, selector: dict[str, str]) -> Iterator[list[Object] | ApiError]:
        """Yields all selected objects whenever one changes, or the error if they cannot be listed. Never ends."""
        pause = _PAUSE_SECONDS
        while True:
            try:
                yield from self._watch_once(self.path(plural), selector)
                pause = _PAUSE_SECONDS
            except ApiError as error:
                yield error
                pause = min(2 * pause, _MAX_PAUSE_SECONDS)
            time.sleep(pause)

    def _watch_once(self, path: str, selector: dict[str, str]) -> Iterator[list[Object]]:
        listing = self.get(path, **selector)
        objects = {each["metadata"]["uid"]: each for each in listing["items"]}
        yield list(objects.values())
        try:
            for line in self.lines(path, watch="true", resourceVersion=listing["metadata"]["resourceVersion"],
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
            return  # the next list catches up, or reports the error

    def _call(self, method: str, path: str, query: dict[str, str], body: Object | None = None) -> Object:
        response = self._open(method, path, query, body, _RESPONSE_SECONDS)
        try:
            result: Object = json.loads(response.data)
        except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
            raise self._no_response(error) from None
        return result

    def _open(self, method: str, path: str, query: dict[str, str], body: Object | None, seconds: int) -> Any:
        with self._login:
            headers = {each["key"]: each["value"] for each in self._configuration.auth_settings().values()
                       if each["value"]}
        headers.update({"Content-Type": "application/json", "User-Agent": "grapevine-submit"})
        try:
            response = self._connections.request(
                method, f"{self._configuration.host}{path}?{urllib.parse.urlencode(query)}", headers=headers,
                body=None if body is None else json.dumps(body).encode(), preload_content=False, retries=False,
                timeout=urllib3.Timeout(connect=_CONNECT_SECONDS, read=seconds))
            if response.status < 300:
                return response
            text = response.data.decode(errors="replace")
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._no_response(error) from None
        # If its credential plugin fails, the client sends the request anonymously.
        if response.status == 401 or response.status == 403 and "system:anonymous" in text:
            raise ApiError(401, f"{self._configuration.host} rejected the kubeconfig's credentials; log in again")
        try:
            status = json.loads(text)
        except ValueError:
            status = None
        raise ApiError(response.status, at(status, "message") or f"HTTP status {response.status}: {text.strip()[:200]}",
                       at(status, "details"))

    def _no_response(self, error: Exception) -> ApiError:
        return ApiError(0, f"no response from {self._configuration.host}: {error.__cause__ or error}")
