"""The description of one route, and what its handler receives."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from fusee.web.api.schemas import NoParameters

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    import msgspec

    from fusee.web.target import WebTarget

P = TypeVar("P")
B = TypeVar("B")

IDEMPOTENCY_HEADER = "Idempotency-Key"


@dataclass(frozen=True)
class ApiCall(Generic[P, B]):
    """A request whose query parameters and body have been checked."""

    target: WebTarget
    path: Mapping[str, str]
    """The values of the path's variables."""
    parameters: P
    body: B
    key: str
    """The client's idempotency key, or a new one."""


@dataclass(frozen=True)
class ApiRoute:
    """One route. The handler's name is its operation ID, and its docstring the description."""

    method: str
    path: str
    handler: Callable[[ApiCall[Any, Any]], Awaitable[msgspec.Struct]]
    response: type[msgspec.Struct]
    parameters: type[msgspec.Struct] = NoParameters
    body: Any = None
    """A struct type, `Any` for a value of the user's, or None if the route takes no body."""
    takes_key: bool = False
    is_public: bool = False
    """Whether the path holds a credential, so that the route needs no authentication."""

    @property
    def variables(self) -> list[str]:
        """The names of the path's variables."""
        return re.findall(r"\{(\w+)\}", self.path)
