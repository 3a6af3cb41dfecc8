"""The auth-provider `oidc`: renews its ID token at the issuer, and saves the new tokens.

The client's own code does not check the issuer's certificate by default, has no time limit, and overwrites the
kubeconfig in place, without kubectl's lock.
"""
from __future__ import annotations

import base64
import contextlib
import json
import os
import shutil
import tempfile
import time
import urllib.parse
from typing import Any

import urllib3

from .. import yaml_text
from ..job import Object, at
from ..terminal import TEMPORARY_FILES, Problem, say
from .kubeconfig import Entry, read_file
from .transport import NETWORK_ERRORS, LoginError, Transport

_RESPONSE_SECONDS = 30
_EARLY_SECONDS = 10  # the API server's clock may be ahead


def _expiry(token: str) -> float:
    with contextlib.suppress(ValueError, LookupError, TypeError):
        return float(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"]) - _EARLY_SECONDS
    return 0


def _ask(config: Entry, url: str, headers: dict[str, str], form: dict[str, str]) -> Any:
    authority = {name.removeprefix("idp-"): value for name, value in config.fields.items() if "authority" in name}
    issuer = Entry(config.file, "the OIDC issuer", {"server": url, **authority})
    transport = Transport(issuer, Entry(config.file, "no user", {}))
    try:
        response = transport.send("POST" if form else "GET", url, headers,
                                  urllib.parse.urlencode(form).encode() or None, _RESPONSE_SECONDS)
        if response.status >= 500 or response.status == 429:
            raise OSError(f"HTTP status {response.status}")
        return response.json()
    except NETWORK_ERRORS as error:
        raise LoginError(f"no response from the OIDC issuer at {url}: {error.__cause__ or error}", True) from None
    except ValueError:
        return {"error": f"HTTP status {response.status}"}


def _refresh(config: Entry, refresh_token: str) -> Object:
    issuer, client, secret = (str(config.fields.get(key, ""))
                              for key in ("idp-issuer-url", "client-id", "client-secret"))
    endpoint = str(at(_ask(config, f"{issuer.rstrip('/')}/.well-known/openid-configuration", {}, {}), "token_endpoint"))
    if not endpoint.startswith(("https://", f"{issuer.partition(':')[0]}://")):
        raise LoginError(f"the OIDC issuer {issuer} names no valid token_endpoint")
    headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept": "application/json"}
    form = {"grant_type": "refresh_token", "refresh_token": refresh_token}
    # Some issuers expect the client's name and secret in a header, others in the form.
    basic = urllib3.make_headers(basic_auth=":".join(map(urllib.parse.quote_plus, (client, secret))))
    answer = _ask(config, endpoint, headers | basic, form)
    if not at(answer, "access_token") and not at(answer, "id_token"):
        form |= {"client_id": client, **({"client_secret": secret} if secret else {})}
        answer = _ask(config, endpoint, headers, form)
    if not at(answer, "id_token"):
        raise LoginError(f"the OIDC issuer {issuer} did not renew the id-token "
                         f"({at(answer, 'error') or 'none in its response'}); log in again")
    return {"id-token": str(answer["id_token"]), "refresh-token": answer.get("refresh_token") or refresh_token}


def _save(user: Entry, tokens: Object) -> None:
    """A refresh token may be valid only once, so kubectl needs the new one too."""
    file, lock = os.path.realpath(user.file), f"{user.file}.lock"
    os.close(os.open(lock, os.O_CREAT | os.O_EXCL, 0o600))  # kubectl takes the same lock
    try:
        content = read_file(file)
        for each in content.get("users") or []:
            if (provider := at(each, "user", "auth-provider")) == user.fields["auth-provider"]:
                provider["config"] |= tokens
        with tempfile.TemporaryDirectory(dir=os.path.dirname(file)) as folder:
            with open(new := os.path.join(folder, "config"), "w") as stream:
                stream.write(yaml_text.write([content]))
            shutil.copymode(file, new)
            os.replace(new, file)
    finally:
        os.unlink(lock)


def log_in(user: Entry, rejected: str, unsaved: dict[str, Object]) -> tuple[Object, float]:
    """Returns fields for the user, and their expiry. `unsaved` has newer tokens, by the file's refresh token."""
    config = Entry(user.file, "auth-provider.config", at(user.fields, "auth-provider", "config") or {})
    in_file = {name: str(config.fields.get(name, "")) for name in ("id-token", "refresh-token")}
    tokens = unsaved.get(in_file["refresh-token"], in_file)
    if tokens["id-token"] == rejected or time.time() >= _expiry(tokens["id-token"]):
        if not tokens["refresh-token"]:
            raise LoginError(f"{user.source}.auth-provider.config.id-token is not valid, and there is no "
                             "refresh-token; log in again")
        tokens = _refresh(config, tokens["refresh-token"])
        unsaved.clear()
        try:
            with TEMPORARY_FILES:
                _save(user, tokens)
        except (OSError, Problem) as error:
            unsaved[in_file["refresh-token"]] = tokens
            say(f"warning: the renewed tokens were not saved in {user.file}, so you may have to log in again for "
                f"the next command: {error}")
    return {"token": tokens["id-token"]}, _expiry(tokens["id-token"])
