"""The identity of an authenticated client: its name, and the roles that say what it may do."""

from collections.abc import Iterable
from enum import StrEnum
from typing import NamedTuple

lazy from starlette.types import Scope

from fusee.base.errors import ConfigError

IDENTITY_KEY = "fusee.identity"
"""Where `RequestGuard` puts the identity in the scope of a request."""


class AccessDenied(Exception):
    """A request is refused before it reaches the engine. `status` is the HTTP status."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Role(StrEnum):
    """What a client may do. No role includes another."""

    READ = "read"
    """See runs, schedules and limits, and call query handlers."""
    CALL = "call"
    """Start runs, and send them signals and updates."""
    OPERATE = "operate"
    """Stop, pause, retry, reset and delete runs, and change schedules and limits."""
    WORK = "work"
    """Take the attempts of remote steps, and send their outcomes."""


ALL_ROLES = frozenset(Role)


class Identity(NamedTuple):
    """An authenticated client."""

    name: str
    roles: frozenset[Role] = ALL_ROLES

    def require(self, role: Role) -> None:
        """Raise `AccessDenied` unless the client has a role."""
        if role not in self.roles:
            has = ", ".join(one for one in Role if one in self.roles) or "none"
            raise AccessDenied(
                403,
                f"this needs the role '{role}', which {self.name!r} lacks (its roles: {has});"
                " roles are given in the token file, or in the setting web.roles",
            )


def identity_of(scope: Scope) -> Identity:
    """Return the client of a request. A request to a public route has no roles."""
    identity: Identity = scope.get(IDENTITY_KEY) or Identity("anonymous", frozenset())
    return identity


def parse_roles(words: Iterable[str], origin: str) -> frozenset[Role]:
    """Return the roles with these names. Raises `ConfigError`, which quotes no possible secret."""
    try:
        return frozenset(Role(word.lower()) for word in words)
    except ValueError:
        raise ConfigError(f"{origin}: unknown role; the roles are {', '.join(Role)}") from None
