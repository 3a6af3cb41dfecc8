"""Chooses a proxy from environment variables by the rules of Go, like operator/kube/proxy.cc."""

import contextlib
import functools
import ipaddress
import re
import urllib.parse
from collections.abc import Mapping

from ..terminal import say

SCHEMES = ("http", "https", "socks5", "socks5h")
ALLOWED = "http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT"
_say_once = functools.cache(say)


def is_url(text: str, schemes: tuple[str, ...]) -> bool:
    try:
        url = urllib.parse.urlsplit(text)
        return url.scheme in schemes and bool(url.hostname) and url.port != 0 and not re.search(r"[\x00-\x20]", text)
    except ValueError:
        return False


def from_environment(server: str, environment: Mapping[str, str]) -> str:
    """The URL of the proxy for this server. Empty for a direct connection."""
    def variable(name: str) -> str:
        return environment.get(name) or environment.get(name.lower(), "")

    url = urllib.parse.urlsplit(server)
    host, port = url.hostname or "", str(url.port or (443 if url.scheme == "https" else 80))
    name = f"{url.scheme.upper()}_PROXY"
    exceptions = ["127.0.0.0/8", "::1", *variable("NO_PROXY").lower().split(",")]
    if not variable(name) or host == "localhost" or any(_matches(host, port, each.strip()) for each in exceptions):
        return ""
    proxy = variable(name) if "://" in variable(name) else f"http://{variable(name)}"
    if is_url(proxy, SCHEMES):
        return proxy
    _say_once(f"{name} is ignored: it must be {ALLOWED}")  # it may be meant for other programs
    return ""


def _matches(host: str, port: str, exception: str) -> bool:
    if with_port := re.fullmatch(r"(\[.*\]|[^:]*):(\d+)", exception):
        return with_port[2] == port and _matches(host, port, with_port[1])
    with contextlib.suppress(ValueError):
        address = ipaddress.ip_address(host)
        address = getattr(address, "ipv4_mapped", None) or address
        return address in ipaddress.ip_network(exception.strip("[]"), strict=False)
    if exception.startswith((".", "*.")):
        return host.endswith(exception.removeprefix("*"))
    return exception in ("*", host) or bool(exception) and host.endswith(f".{exception}")
