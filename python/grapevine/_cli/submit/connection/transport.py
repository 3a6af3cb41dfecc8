"""HTTP connections to one server, with the TLS settings and the proxy of a kubeconfig."""

import base64
import dataclasses
import importlib.util
import os
import pathlib
import ssl
import sys
import tempfile
import urllib.parse
from collections.abc import Iterable
from typing import Any

import certifi
import urllib3

from ..process_exit import TEMPORARY_FILES
from ..terminal import Problem
from . import proxy
from .fields import Pem

NETWORK_ERRORS = (urllib3.exceptions.HTTPError, OSError)
_CONNECT_SECONDS = 10
_CONNECTIONS = 32


@dataclasses.dataclass(frozen=True)
class Server:
    url: str  # may have a path, which comes before that of each request
    authority: Pem | None = None  # none: the authorities that this machine trusts
    insecure: bool = False
    tls_name: str = ""  # must be in the server's certificate; empty: its host
    proxy_url: str = ""  # empty: as the environment says


class _TlsContext(ssl.SSLContext):
    """Checks certificates for `host`. urllib3 1.x passes no `server_hostname` if it is an IP address."""

    host: str | None = None

    def wrap_socket(self, *arguments: Any, **options: Any) -> ssl.SSLSocket:
        return super().wrap_socket(*arguments, **self._with_host(options))

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        return super().wrap_bio(*arguments, **self._with_host(options))

    def _with_host(self, options: dict[str, Any]) -> dict[str, Any]:
        return {**options, "server_hostname": options.get("server_hostname") or self.host}


def _tls_context(host: str | None, authority: Pem | None, with_machine: bool) -> ssl.SSLContext:
    # The default context of Python 3.13 refuses authorities without key usage or key identifiers, which Go accepts.
    context = _TlsContext(ssl.PROTOCOL_TLS_CLIENT)
    context.host = host
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # as in Go, an intermediate authority needs no root
    if with_machine:
        context.load_default_certs()
        if "SSL_CERT_FILE" not in os.environ:
            context.load_verify_locations(certifi.where())  # Python on a Mac may have no others
    if authority:
        try:
            context.load_verify_locations(cadata=authority.text.decode("ascii", errors="ignore"))
        except (ssl.SSLError, ValueError):
            raise Problem(f"{authority.source} must be certificates in PEM format") from None
    return context


def _load_certificate(context: ssl.SSLContext, certificate: Pem, key: Pem) -> None:
    # ssl takes keys only from files. Only the folder's owner can read it.
    with TEMPORARY_FILES, tempfile.TemporaryDirectory() as folder:
        files = pathlib.Path(folder, "certificate"), pathlib.Path(folder, "key")
        files[0].write_bytes(certificate.text)
        files[1].write_bytes(key.text)
        try:
            context.load_cert_chain(*files, password="")  # without one, OpenSSL would ask on the terminal
        except ssl.SSLError as error:
            raise Problem(f"{certificate.source} must be a certificate in PEM format, with its unencrypted key: "
                          f"{error}") from None


def _pool_manager(server: Server, proxy_url: str, **options: Any) -> urllib3.PoolManager:
    if not proxy_url:
        return urllib3.PoolManager(**options)
    url = urllib.parse.urlsplit(proxy_url)
    address = url.netloc.rpartition("@")[2]  # errors show it, so it has no password
    user, password = urllib.parse.unquote(url.username or ""), urllib.parse.unquote(url.password or "")
    if url.scheme.startswith("socks"):
        if importlib.util.find_spec("socks") is None:
            raise Problem(f"the SOCKS proxy {address} needs a package: {sys.executable} -m pip install PySocks")
        from urllib3.contrib.socks import SOCKSProxyManager

        # As with kubectl, the proxy resolves the server's name.
        return SOCKSProxyManager(f"socks5h://{address}", user or None, password or None, **options)
    login = base64.b64encode(f"{user}:{password}".encode()).decode()
    if url.scheme == "https":
        options["proxy_ssl_context"] = _tls_context(url.hostname, server.authority, True)
    return urllib3.ProxyManager(
        f"{url.scheme}://{address}", proxy_headers={"Proxy-Authorization": f"Basic {login}"} if user else None,
        **options)


class Transport:
    """Thread-safe. The constructor raises a Problem if a certificate or the proxy cannot be used."""

    def __init__(self, server: Server, certificate: tuple[Pem, Pem] | None = None) -> None:
        url = urllib.parse.urlsplit(server.url)
        options: dict[str, Any] = {}
        if url.scheme == "https":
            context = _tls_context(server.tls_name or url.hostname, server.authority,
                                   not server.authority and not server.insecure)
            if certificate:
                _load_certificate(context, *certificate)
            options = {"ssl_context": context, "server_hostname": server.tls_name or None}
            if server.insecure:
                context.check_hostname = False
                options["cert_reqs"] = ssl.CERT_NONE
                urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
        proxy_url = server.proxy_url or proxy.from_environment(server.url, os.environ)
        try:
            manager = _pool_manager(server, proxy_url, maxsize=_CONNECTIONS, **options)
            # Requests go to the pool itself, since a ProxyManager may join repeated headers into one.
            self._pool = manager.connection_from_url(server.url)
        except urllib3.exceptions.LocationValueError as error:
            raise Problem(f"the address of {server.url} or of its proxy is not valid: {error}") from None
        is_forwarded = url.scheme == "http" and isinstance(manager, urllib3.ProxyManager)
        self._prefix = server.url if is_forwarded else url.path + (f"?{url.query}" if url.query else "")

    def send(self, method: str, path: str, headers: Iterable[tuple[str, str]], body: bytes | None,
             seconds: float) -> "urllib3.BaseHTTPResponse":
        """Returns once the headers of the response have arrived. Raises one of NETWORK_ERRORS."""
        # An HTTPHeaderDict, which can repeat a name. urllib3 1.x does not export that class.
        lines = urllib3.HTTPResponse(headers={"User-Agent": "grapevine-submit"}).headers
        for name, value in headers:
            lines.add(name, value.encode().decode("latin-1"))  # this sends UTF-8
        target = self._prefix.rstrip("/") + path if path else self._prefix or "/"
        return self._pool.urlopen(method, target, body, lines, retries=False, redirect=False, assert_same_host=False,
                                  timeout=urllib3.Timeout(connect=_CONNECT_SECONDS, read=seconds),
                                  preload_content=False)
