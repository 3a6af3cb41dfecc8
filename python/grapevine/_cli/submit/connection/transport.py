"""HTTP connections to one server as one user.

The client loads the credentials and the cluster's settings. Its own connections are not used: they need private keys
in temporary files until the process exits, and lack impersonation and the passwords of proxies.
"""
from __future__ import annotations

import copy
import functools
import math
import os
import pathlib
import re
import ssl
import tempfile
import urllib.parse
from typing import Any

import certifi
import urllib3
from kubernetes import client, config
from kubernetes.client.rest import should_bypass_proxies

from ..job import Object
from ..terminal import TEMPORARY_FILES, Problem, say
from .kubeconfig import Entry

NETWORK_ERRORS = (urllib3.exceptions.HTTPError, OSError)
_CONNECT_SECONDS = 10
_CONNECTIONS = 32
_PROXIES = "http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT"
_say_once = functools.cache(say)


class LoginError(Exception):
    """`is_temporary`: the issuer did not answer, so a later attempt may succeed."""

    def __init__(self, message: str, is_temporary: bool = False) -> None:
        super().__init__(message)
        self.is_temporary = is_temporary


def server_of(cluster: Entry) -> str:
    url: str = cluster.fields.get("server", "")
    url = url if "://" in url else f"https://{url}"
    if not re.match(r"https?://[^/]", url):
        raise cluster.wrong("server", "https://HOST:PORT")
    return url


def _is_proxy(text: str) -> bool:
    try:
        url = urllib.parse.urlsplit(text)
        return url.scheme in ("http", "https", "socks5", "socks5h") and bool(url.hostname) and url.port != 0
    except ValueError:  # which may quote a part of the password
        return False


def proxy_from_environment(server: str) -> str:
    """Empty for a direct connection."""
    url = urllib.parse.urlsplit(server)
    proxy, exceptions = (os.environ.get(name.upper()) or os.environ.get(name, "")
                         for name in (f"{url.scheme}_proxy", "no_proxy"))
    exceptions = re.sub(r"\*(?=\.)|\[([^]]*)\](?!:)", r"\1", exceptions)  # the client knows neither *.a.b nor [::1]
    # For kubectl, .a.b does not name a.b itself.
    exceptions = ",".join(each for each in exceptions.split(",") if each.strip().split(":")[0] != f".{url.hostname}")
    address = url.netloc if url.port else f"{url.netloc}:{443 if url.scheme == 'https' else 80}"
    if not proxy or should_bypass_proxies(f"//{address}", f"localhost,127.0.0.0/8,::1,{exceptions}"):
        return ""
    if _is_proxy(proxy := proxy if "://" in proxy else f"http://{proxy}"):
        return proxy
    _say_once(f"{url.scheme.upper()}_PROXY is ignored: it must be {_PROXIES}")  # it may be meant for other programs
    return ""


def _tls_context(authority: str | None, with_machine: bool) -> ssl.SSLContext:
    # Python's default context refuses authorities without key usage or key identifiers, which Go accepts.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # as in Go, an intermediate authority needs no root
    if with_machine:
        context.load_default_certs()
        if "SSL_CERT_FILE" not in os.environ:
            context.load_verify_locations(certifi.where())  # Python on a Mac may have no others
    if authority:
        context.load_verify_locations(authority)
    return context


def _pool_manager(proxy: str, authority: str | None, **options: Any) -> urllib3.PoolManager:
    if not proxy:
        return urllib3.PoolManager(**options)
    if not _is_proxy(proxy):
        raise ValueError(f"a proxy must be {_PROXIES}")
    url = urllib.parse.urlsplit(proxy)
    address = url.netloc.rpartition("@")[2]  # errors show it, so it has no password
    user, password = urllib.parse.unquote(url.username or ""), urllib.parse.unquote(url.password or "")
    if url.scheme.startswith("socks"):
        from urllib3.contrib.socks import SOCKSProxyManager  # it warns if PySocks is missing

        return SOCKSProxyManager(f"socks5h://{address}", user or None, password or None, **options)
    login = urllib3.make_headers(proxy_basic_auth=f"{user}:{password}", proxy_basic_auth_encoding="utf-8")
    return urllib3.ProxyManager(f"{url.scheme}://{address}", proxy_headers=login if user else None,
                                proxy_ssl_context=_tls_context(authority, True) if url.scheme == "https" else None,
                                **options)


def _impersonation(user: Entry) -> list[tuple[str, str]]:
    fields = user.fields
    pairs = [(header, fields[name]) for name, header in (("as", "User"), ("as-uid", "Uid")) if name in fields]
    pairs += [("Group", group) for group in fields.get("as-groups", [])]
    pairs += [(f"Extra-{urllib.parse.quote(key, safe='')}", value)
              for key, values in fields.get("as-user-extra", {}).items() for value in values]
    if pairs and "as" not in fields:
        raise user.wrong("as", "set when as-uid, as-groups or as-user-extra is set")
    return [(f"Impersonate-{header}", str(value)) for header, value in pairs]


def _load(cluster: Entry, user: Entry, login: Object, folder: str) -> Any:
    """The client would send no credentials if a plugin fails, so it gets only the `login` that comes of it."""
    fields = {name: value for name, value in user.fields.items() if name not in ("exec", "auth-provider")}
    if (file := fields.pop("tokenFile", None)) and (os.path.exists(file) or "token" not in fields):
        fields["token"] = pathlib.Path(file).read_text("utf-8-sig").strip()  # the client would prefer `token`
        if not fields["token"]:
            raise user.wrong("tokenFile", f"a file with content: {file} is empty")
    fields["token"] = fields.get("token", "").strip()
    configuration = client.Configuration()
    config.load_kube_config_from_dict(
        {"clusters": [{"name": "only", "cluster": cluster.fields | {"server": server_of(cluster)}}],
         "users": [{"name": "only", "user": copy.deepcopy(fields | login)}],
         "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}]},
        "only", configuration, persist_config=False, temp_file_path=folder)
    return configuration


class Transport:
    """Thread-safe. `login` has fields that replace the user's. The constructor raises a Problem."""

    def __init__(self, cluster: Entry, user: Entry, login: Object | None = None, expires: float = math.inf) -> None:
        self.expires = expires  # as time.time()
        try:
            with TEMPORARY_FILES, tempfile.TemporaryDirectory() as folder:
                self._connect(cluster, user, _load(cluster, user, login or {}, folder))
        except Problem:
            raise
        except ssl.SSLError as error:
            raise Problem(f"{cluster.source}.certificate-authority and {user.source}.client-certificate must be in "
                          f"PEM format, the latter with its unencrypted key: {error}") from None
        except Exception as error:  # the client passes on whatever its libraries raise
            raise Problem(f"{cluster.source} cannot be used with {user.source}: {error}") from None

    def _connect(self, cluster: Entry, user: Entry, loaded: Any) -> None:
        self.authorization: str = loaded.api_key.get("BearerToken", "")
        self.certificate = pathlib.Path(loaded.cert_file).read_bytes() if loaded.cert_file else b""
        self._headers = urllib3.HTTPHeaderDict({"User-Agent": "grapevine-submit"})
        login = [("Authorization", self.authorization)] if self.authorization else []
        for name, value in login + _impersonation(user):
            if re.search(r"[\x00-\x1f\x7f]", value):  # Python's own error would show the value
                raise Problem(f"{user.source}: the header {name} must be without control characters")
            self._headers.add(name, value.encode().decode("latin-1"))  # this sends UTF-8
        authority = loaded.ssl_ca_cert if loaded.verify_ssl else None
        context = _tls_context(authority, loaded.verify_ssl and not authority)
        if bool(loaded.cert_file) != bool(loaded.key_file):
            raise user.wrong("client-key" if loaded.cert_file else "client-certificate", "set too")
        if loaded.cert_file:  # without a password, OpenSSL would ask on the terminal
            context.load_cert_chain(loaded.cert_file, loaded.key_file, password="")
        if not loaded.verify_ssl:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
        manager = _pool_manager(cluster.fields.get("proxy-url") or proxy_from_environment(loaded.host), authority,
                                maxsize=_CONNECTIONS, ssl_context=context, server_hostname=loaded.tls_server_name)
        # Requests go to the pool itself, since a ProxyManager may join repeated headers into one.
        self._pool = manager.connection_from_url(loaded.host)
        self._is_forwarded = loaded.host.startswith("http:") and isinstance(manager, urllib3.ProxyManager)

    def send(self, method: str, url: str, headers: dict[str, str], body: bytes | None,
             seconds: float) -> urllib3.BaseHTTPResponse:
        """Returns once the headers of the response have arrived. Raises one of NETWORK_ERRORS."""
        return self._pool.urlopen(
            method, url if self._is_forwarded else urllib3.util.parse_url(url).request_uri, body,
            self._headers | headers, retries=False, redirect=False, assert_same_host=False, preload_content=False,
            timeout=urllib3.Timeout(connect=_CONNECT_SECONDS, read=seconds))
