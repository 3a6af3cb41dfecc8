"""The result of logging in with a credential plugin or an OpenID Connect issuer."""

import dataclasses
import math

from .fields import Pem


class LoginError(Exception):
    """`is_temporary`: the issuer did not answer, so a later attempt may succeed."""

    def __init__(self, message: str, is_temporary: bool = False) -> None:
        super().__init__(message)
        self.is_temporary = is_temporary


@dataclasses.dataclass(frozen=True)
class Login:
    token: str = dataclasses.field(default="", repr=False)
    certificate: tuple[Pem, Pem] | None = None  # with its key
    expires: float = math.inf  # as time.time()
