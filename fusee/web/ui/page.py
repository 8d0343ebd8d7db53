"""What a page's function receives and returns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from fusee.base.limits import ORDINAL_MAX
from fusee.base.names import check_id
lazy from fusee.web.identity import Identity, Role
lazy from fusee.web.target import WebTarget


@dataclass(frozen=True)
class PageCall:
    """One request for a page. `parameters` are those of its query string."""

    target: WebTarget
    parameters: Mapping[str, str]
    allows_actions: bool
    identity: Identity

    def may(self, role: Role) -> bool:
        """Return whether to offer the client the actions that need a role."""
        return self.allows_actions and role in self.identity.roles

    def number(self, name: str, highest: int, lowest: int = 1) -> int | None:
        """Return a whole number, or None if the parameter is absent. Raises `ValueError`."""
        text = self.parameters.get(name, "").strip()
        if not text:
            return None
        if not (text.isdecimal() and len(text) <= 20 and lowest <= int(text) <= highest):
            wanted = f"a whole number from {lowest} to {highest:,}"
            raise ValueError(f"{name}={text[:40]!r}: give {wanted}")
        return int(text)

    def run(self) -> tuple[str, int | None]:
        """Return the workflow ID and the ordinal that the request names. Raises `ValueError`."""
        workflow_id = check_id(self.parameters.get("id", ""), what="workflow ID")
        return workflow_id, self.number("run", ORDINAL_MAX)


@dataclass(frozen=True)
class Page:
    """A template, the values for it, and the HTTP status of the response."""

    template: str
    values: dict[str, Any] = field(default_factory=dict[str, Any])
    status: int = 200
    has_form: bool = False
    """Whether the page needs a CSRF token."""
