"""Logs in when a request needs it, and again when the credentials have expired or were rejected."""
from __future__ import annotations

import contextlib
import threading
import time

from ..job import Object, at
from ..terminal import Problem, say
from . import exec_plugin, kubeconfig, oidc
from .transport import LoginError, Transport, server_of

_FAILURE_SECONDS = 5  # a failed login is not repeated for this long, or each waiting thread would run the plugin


class Credentials:
    """Thread-safe. A plugin runs on the calling thread, while the others wait."""

    def __init__(self, files: str | None, context: str | None) -> None:
        """Raises a Problem if the kubeconfig is not valid."""
        self._files, self._context = files, kubeconfig.load(files, context)
        if self._context.missing_user:
            say(f"warning: {self._context.missing_user}; connecting without credentials")
        self.server, self.namespace = server_of(self._context.cluster), self._context.namespace
        self._own = Transport(self._context.cluster, self._context.user)  # with the user's own token or certificate
        self._lock = threading.Lock()
        self._session: Transport | None = None
        self._rejected_own: tuple[str, bytes] | None = None
        self._unsaved_tokens: dict[str, Object] = {}
        self._failure: tuple[float, LoginError] | None = None  # with its time

    def session(self, rejected: Transport | None = None) -> Transport:
        """Logs in again if the current session is the `rejected` one. Raises a LoginError."""
        with self._lock:
            if self._session and self._session is not rejected and time.time() < self._session.expires:
                return self._session
            if not self._failure or time.monotonic() - self._failure[0] > _FAILURE_SECONDS:
                try:
                    if rejected:
                        self._rejected_own = self._own.authorization, self._own.certificate
                    if self._session:
                        self._reload()
                    self._session, self._failure = self._log_in(rejected.authorization if rejected else ""), None
                    return self._session
                except (LoginError, Problem) as error:
                    self._failure = time.monotonic(), error if isinstance(error, LoginError) else LoginError(str(error))
            raise self._failure[1]

    def _reload(self) -> None:
        """Keeps to the same context and server, even if the user has switched to another in the meantime."""
        with contextlib.suppress(Problem):  # a file may be gone or half written, and the plugin still work
            found = kubeconfig.load(self._files, self._context.name)
            if (found.name, server_of(found.cluster)) == (self._context.name, self.server) and not found.missing_user:
                self._own, self._context = Transport(found.cluster, found.user), found

    def _log_in(self, rejected: str) -> Transport:
        cluster, user, own = self._context.cluster, self._context.user, self._own
        provider = at(user.fields, "auth-provider", "name")
        # As with kubectl, the user's own token or certificate comes first. Unlike kubectl, this does not stop there.
        has_own = own.authorization or own.certificate and (provider != "oidc" or "exec" in user.fields)
        if has_own and (own.authorization, own.certificate) != self._rejected_own:
            return own
        if "exec" in user.fields:
            return Transport(cluster, user, *exec_plugin.log_in(cluster, user))
        if provider == "oidc":
            return Transport(cluster, user, *oidc.log_in(user, rejected.removeprefix("Bearer "), self._unsaved_tokens))
        if provider == "gcp":
            return Transport(cluster, user, {"auth-provider": user.fields["auth-provider"]})
        if provider and not has_own:
            raise LoginError(f'{user.source}: the provider "{provider}" is not supported; use a plugin under exec')
        return own
