"""Count refused connections, and log each kind once."""

from __future__ import annotations

from collections import Counter

from fusee.base.logging import logger

LOGGER = logger("fusee.peers")
HOSTS_MAX = 32
"""The hosts logged per reason. The limit is per reason, so scanners cannot hide a member's
error."""


class RefusalCounter(Counter[str]):
    """The number of refused connections, by reason."""

    def __init__(self) -> None:
        super().__init__()
        self._logged_hosts: dict[str, set[str]] = {}

    def note(self, address: str, reason: str, text: str = "") -> None:
        """Count a refusal, and log it if it is the first for its reason and host."""
        self[reason] += 1
        host, logged = address.rpartition(":")[0], self._logged_hosts.setdefault(reason, set())
        if host not in logged and len(logged) < HOSTS_MAX:
            logged.add(host)
            LOGGER.warning("connection with %s: %s%s", address, reason, f": {text}" if text else "")
