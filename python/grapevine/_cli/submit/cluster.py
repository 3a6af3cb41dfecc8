"""A client for the Kubernetes API server of a kubeconfig."""
from __future__ import annotations

import json
import ssl
import time
import urllib.parse
from collections.abc import Iterator

import urllib3

from .connection.credentials import Credentials
from .connection.transport import NETWORK_ERRORS, LoginError
from .job import API_VERSION, Object, at
from .terminal import say

_RESPONSE_SECONDS = 40  # admission webhooks may take 30
_IDLE_SECONDS = 70  # a stream is reopened after this long without data, since a laptop may have slept
_WATCH_SECONDS = _IDLE_SECONDS - 10  # the server ends a watch before the client times out
_PAUSE_SECONDS, _MAX_PAUSE_SECONDS = 1, 10  # between two watches
_MAX_WAITS, _MAX_WAIT_SECONDS = 10, 60  # for a busy server, in total for one request


class ApiError(Exception):
    """A failed request. `code` is the HTTP status, or 0 if there was no response."""

    def __init__(self, code: int, message: str, details: Object | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.details = details or {}


def _error_of(code: int, text: str) -> ApiError:
    try:
        status = json.loads(text)
    except ValueError:
        status = None
    return ApiError(code, at(status, "message") or f"HTTP status {code}: {text.strip()[:200]}", at(status, "details"))


def _seconds_to_wait(method: str, response: urllib3.BaseHTTPResponse) -> float | None:
    """None if the request must not be repeated. After a status of 500 or more, a write may have taken effect."""
    if response.status != 429 and (response.status < 500 or method != "GET"):
        return None
    try:
        return urllib3.Retry().get_retry_after(response)
    except (urllib3.exceptions.InvalidHeader, ValueError, OverflowError):
        return None


class Cluster:
    """Thread-safe."""

    def __init__(self, kubeconfig: str | None, context: str | None, namespace: str | None) -> None:
        self._credentials = Credentials(kubeconfig, context)
        self.namespace = namespace or self._credentials.namespace
        self._rejected_paths: set[str] = set()  # a new login did not help with these, so it is not tried again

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
        except NETWORK_ERRORS as error:
            raise self._no_response(error) from None
        finally:
            response.close()
            response.release_conn()
        if pending:
            yield pending

    def watch(self, plural: str, selector: dict[str, str]) -> Iterator[tuple[str, list[Object]] | ApiError]:
        """Yields LISTED with all selected objects, then each event's type with its object, or errors. Never ends."""
        pause = _PAUSE_SECONDS
        while True:
            try:
                yield from self._watch_once(self.path(plural), selector)
                pause = _PAUSE_SECONDS
            except ApiError as error:
                yield error
                pause = min(2 * pause, _MAX_PAUSE_SECONDS)
            time.sleep(pause)

    def _watch_once(self, path: str, selector: dict[str, str]) -> Iterator[tuple[str, list[Object]]]:
        listing = self.get(path, **selector)
        yield "LISTED", listing["items"]
        try:
            for line in self.lines(path, watch="true", resourceVersion=listing["metadata"]["resourceVersion"],
                                   timeoutSeconds=str(_WATCH_SECONDS), **selector):
                event = json.loads(line)
                if event["type"] == "ERROR":
                    return
                yield event["type"], [event["object"]]
        except (ApiError, ValueError):
            return  # the next list catches up, or reports the error

    def _call(self, method: str, path: str, query: dict[str, str], body: Object | None = None) -> Object:
        response = self._open(method, path, query, body, _RESPONSE_SECONDS)
        try:
            result: Object = json.loads(response.data)
        except (*NETWORK_ERRORS, ValueError) as error:
            raise self._no_response(error) from None
        return result

    def _open(self, method: str, path: str, query: dict[str, str], body: Object | None,
              seconds: int) -> urllib3.BaseHTTPResponse:
        """Repeats the request once with new credentials if these are rejected, and while the server is busy."""
        url = f"{self._credentials.server.rstrip('/')}{path}?{urllib.parse.urlencode(query)}"
        content = None if body is None else json.dumps(body).encode()
        rejected, may_log_in = None, path not in self._rejected_paths
        waits: list[float] = []
        while True:
            try:
                session = self._credentials.session(rejected)
                response = session.send(method, url, {"Content-Type": "application/json"}, content, seconds)
                if response.status < 300:
                    self._rejected_paths.discard(path)
                    return response
                text = response.data.decode(errors="replace")
            except LoginError as error:
                raise ApiError(0 if error.is_temporary else 401, str(error)) from None
            except NETWORK_ERRORS as error:
                raise self._no_response(error) from None
            if response.status == 401 or response.status == 403 and "system:anonymous" in text:
                if not may_log_in:
                    self._rejected_paths.add(path)
                    raise ApiError(401, f"{self._credentials.server} rejected the kubeconfig's credentials; "
                                        "log in again")
                rejected, may_log_in = session, False
                continue
            wait = _seconds_to_wait(method, response)
            if wait is None or len(waits) == _MAX_WAITS or sum(waits) + wait > _MAX_WAIT_SECONDS:
                raise _error_of(response.status, text)
            if not waits and method != "GET":  # the many reads of a running job would repeat this line
                say(f"{self._credentials.server} is busy; retrying for up to {_MAX_WAIT_SECONDS} seconds")
            waits.append(wait)
            time.sleep(wait)

    def _no_response(self, error: Exception) -> ApiError:
        message = f"no response from {self._credentials.server}: {error.__cause__ or error}"
        if any(isinstance(each, ssl.SSLCertVerificationError) for each in error.args):
            message += ("; the kubeconfig's certificate-authority must be that of this server, and the server's "
                        "certificate must have its name or address")
        return ApiError(0, message)
