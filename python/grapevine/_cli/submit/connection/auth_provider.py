"""The auth-providers other than `oidc`, such as `gcp`. kubectl has removed them, but the official client has some."""

import copy
import dataclasses
import importlib.util
import sys

from .fields import Fields, has_control_characters
from .login import Login, LoginError


@dataclasses.dataclass(frozen=True)
class AuthProvider:
    fields: Fields  # auth-provider

    def log_in(self) -> Login:
        """The client renews a token that has expired, so this is called again once the server rejects it."""
        name = self.fields.text("name")
        unsupported = f'{self.fields.source("name")}: the provider "{name}" is not supported'
        if importlib.util.find_spec("kubernetes") is None:
            raise LoginError(f"{unsupported} without a package: {sys.executable} -m pip install kubernetes")
        try:
            token = self._token()
        except Exception as error:  # the client passes on whatever the provider's libraries raise
            raise LoginError(f'the auth-provider "{name}" failed: {error}') from None
        if not token or has_control_characters(token):
            raise LoginError(f"{unsupported}; use a credential plugin under exec instead")
        return Login(token)

    def _token(self) -> str:
        from kubernetes import client, config

        configuration = client.Configuration()
        config.load_kube_config_from_dict(
            {"clusters": [{"name": "only", "cluster": {}}],
             "users": [{"name": "only", "user": {"auth-provider": copy.deepcopy(self.fields.values)}}],
             "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}]},
            "only", client_configuration=configuration, persist_config=False)
        # The key's name differs between versions.
        return str(next(iter(configuration.api_key.values()), "")).removeprefix("Bearer ").strip()
