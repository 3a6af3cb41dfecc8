"""Logs in when a request needs it, and again when the credentials have expired or were rejected."""

import contextlib
import dataclasses
import threading
import time

from ..terminal import Problem, say
from . import kubeconfig
from .login import Login, LoginError
from .oidc import Oidc
from .transport import Transport

_FAILURE_SECONDS = 5  # a failed login is not repeated for this long, or each waiting thread would run the plugin


@dataclasses.dataclass(frozen=True)
class Session:
    """What a request needs. A client certificate belongs to a connection, so each login has its own transport."""

    transport: Transport
    headers: list[tuple[str, str]] = dataclasses.field(repr=False)
    login: Login


class Credentials:
    """Thread-safe. A plugin runs on the calling thread, while the others wait."""

    def __init__(self, files: str | None, context: str | None) -> None:
        """Raises a Problem if the kubeconfig is not valid."""
        self._files, self._access = files, kubeconfig.load(files, context)
        if self._access.missing_user:
            say(f"warning: {self._access.missing_user}; connecting without credentials")
        self.server, self.namespace = self._access.server.url, self._access.namespace
        self._transport = Transport(self._access.server, self._access.user.certificate)
        self._lock = threading.Lock()
        self._oidc = Oidc()
        self._session: Session | None = None
        self._rejected_user: kubeconfig.User | None = None  # the server has rejected its own token or certificate
        self._failure: tuple[float, LoginError] | None = None  # with its time

    def session(self, rejected: Session | None = None) -> Session:
        """Logs in again if the current session is the `rejected` one. Raises a LoginError."""
        with self._lock:
            if self._session and self._session is not rejected and time.time() < self._session.login.expires:
                return self._session
            if not self._failure or time.monotonic() - self._failure[0] > _FAILURE_SECONDS:
                try:
                    if rejected:
                        self._rejected_user = self._access.user
                    if self._session:
                        self._reload()
                    self._session, self._failure = self._log_in(rejected.login.token if rejected else ""), None
                    return self._session
                except (LoginError, Problem) as error:
                    self._failure = time.monotonic(), error if isinstance(error, LoginError) else LoginError(str(error))
            raise self._failure[1]

    def _reload(self) -> None:
        """Keeps to the same context and server, even if the user has switched to another in the meantime."""
        with contextlib.suppress(Problem):  # a file may be gone or half written, and the plugin still work
            access = kubeconfig.load(self._files, self._access.context)
            if (access.context, access.server.url) == (self._access.context, self.server) and not access.missing_user:
                self._transport, self._access = Transport(access.server, access.user.certificate), access

    def _log_in(self, rejected_token: str) -> Session:
        user, login = self._access.user, Login()
        # As with kubectl, the user's own token or certificate comes first. Unlike kubectl, this does not stop there.
        was_rejected = self._rejected_user is not None and (
            (user.authorization, user.certificate)
            == (self._rejected_user.authorization, self._rejected_user.certificate))
        if user.plugin and (was_rejected or not (user.authorization or user.certificate)):
            login = user.plugin.log_in()
        elif user.oidc and (was_rejected or not user.authorization):
            login = self._oidc.log_in(user.oidc, rejected_token)
        authorization = f"Bearer {login.token}" if login.token else user.authorization
        return Session(Transport(self._access.server, login.certificate) if login.certificate else self._transport,
                       [*([("Authorization", authorization)] if authorization else []), *user.impersonation], login)
