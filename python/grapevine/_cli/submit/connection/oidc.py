"""The auth-provider `oidc` of a kubeconfig: renews its ID token at the issuer, and saves the new tokens."""

import base64
import json
import os
import shutil
import tempfile
import time
import urllib.parse
from typing import Any

import yaml

from ..job import at
from ..process_exit import TEMPORARY_FILES
from ..terminal import Problem, say
from . import proxy
from .fields import Fields, has_control_characters, read_file
from .login import Login, LoginError
from .transport import NETWORK_ERRORS, Server, Transport

_RESPONSE_SECONDS = 30
_EARLY_SECONDS = 10  # the API server's clock may be ahead


def _login_of(token: str) -> Login:
    """What is not a JWT with an expiry counts as expired."""
    try:
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        return Login(token, expires=0 if has_control_characters(token) else float(claims["exp"]) - _EARLY_SECONDS)
    except (ValueError, LookupError, TypeError):
        return Login(token, expires=0)


def _ask(config: Fields, url: str, headers: dict[str, str], form: dict[str, str] | None) -> tuple[int, Any]:
    transport = Transport(Server(url, config.pem("idp-certificate-authority")))
    try:
        response = transport.send("POST" if form else "GET", "", headers.items(),
                                  urllib.parse.urlencode(form).encode() if form else None, _RESPONSE_SECONDS)
        body = response.data
    except NETWORK_ERRORS as error:
        raise LoginError(f"no response from the OIDC issuer at {url}: {error.__cause__ or error}", True) from None
    if response.status >= 500 or response.status == 429:
        raise LoginError(f"the OIDC issuer at {url} answered with HTTP status {response.status}", True)
    try:
        return response.status, json.loads(body)
    except ValueError:
        return response.status, None


def _refresh(config: Fields, refresh_token: str) -> dict[str, str]:
    issuer, client, secret = config.text("idp-issuer-url"), config.text("client-id"), config.text("client-secret")
    if not proxy.is_url(issuer, ("http", "https")):
        raise config.wrong("idp-issuer-url", "https://HOST/PATH")
    if not client:
        raise config.wrong("client-id", "set")
    status, answer = _ask(config, f"{issuer.rstrip('/')}/.well-known/openid-configuration", {}, None)
    endpoint = str(at(answer, "token_endpoint"))
    if not proxy.is_url(endpoint, ("https", urllib.parse.urlsplit(issuer).scheme)):
        raise LoginError(f"the OIDC issuer {issuer} names no valid token_endpoint (HTTP status {status})")
    headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept": "application/json"}
    form = {"grant_type": "refresh_token", "refresh_token": refresh_token}
    # Some issuers expect the client's name and secret in a header, others in the form.
    basic = base64.b64encode(":".join(map(urllib.parse.quote_plus, (client, secret))).encode()).decode()
    status, answer = _ask(config, endpoint, {**headers, "Authorization": f"Basic {basic}"}, form)
    if status != 200:
        form |= {"client_id": client, **({"client_secret": secret} if secret else {})}
        status, answer = _ask(config, endpoint, headers, form)
    token = at(answer, "id_token")
    if status != 200 or not token or not isinstance(token, str) or has_control_characters(token):
        why = at(answer, "error") or ("no id_token in its response" if status == 200 else f"HTTP status {status}")
        raise LoginError(f"the OIDC issuer {issuer} did not renew the id-token ({why}); log in again")
    return {"id-token": token, "refresh-token": str(at(answer, "refresh_token") or refresh_token)}


def _save(config: Fields, tokens: dict[str, str]) -> None:
    """A refresh token may be valid only once, so kubectl needs the new one too."""
    file, lock = os.path.realpath(config.file), f"{config.file}.lock"
    os.close(os.open(lock, os.O_CREAT | os.O_EXCL, 0o600))  # kubectl takes the same lock
    try:
        content = read_file(file)
        for user in Fields(file, "", content).items("users"):
            if (saved := at(user, "user", "auth-provider", "config")) == config.values:
                saved.update(tokens)
        with tempfile.TemporaryDirectory(dir=os.path.dirname(file)) as folder:
            with open(new := os.path.join(folder, "config"), "w", encoding="utf-8") as stream:
                yaml.safe_dump(content, stream, sort_keys=False)
            shutil.copymode(file, new)
            os.replace(new, file)
    finally:
        os.unlink(lock)


class Oidc:
    """Thread-compatible."""

    def __init__(self) -> None:
        self._unsaved: dict[str, dict[str, str]] = {}  # the newest tokens, by the refresh token that the file has

    def log_in(self, config: Fields, rejected: str) -> Login:
        """`rejected`: a token that the API server has rejected, or empty."""
        in_file = {name: config.text(name) for name in ("id-token", "refresh-token")}
        tokens = self._unsaved.get(in_file["refresh-token"], in_file)
        login = _login_of(tokens["id-token"])
        if login.token != rejected and time.time() < login.expires:
            return login
        if not tokens["refresh-token"]:
            raise LoginError(f"{config.source('id-token')} is not valid, and there is no refresh-token; log in again")
        tokens = _refresh(config, tokens["refresh-token"])
        self._unsaved.clear()
        try:
            with TEMPORARY_FILES:
                _save(config, tokens)
        except (OSError, Problem) as error:
            self._unsaved[in_file["refresh-token"]] = tokens
            say(f"warning: the renewed tokens were not saved in {config.file}, so you may have to log in again for "
                f"the next command: {error}")
        return _login_of(tokens["id-token"])
