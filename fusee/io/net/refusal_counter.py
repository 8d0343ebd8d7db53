"""Connections that were refused: all are counted, and the log tells of each kind once."""

from __future__ import annotations

from collections import Counter

from fusee.base.logging import logger

LOGGER = logger("fusee.peers")
HOSTS_MAX = 32
"""So many are told of for each reason: scanners must not silence what is wrong with a member."""


class RefusalCounter(Counter[str]):
    """How many there were, by reason."""

    def __init__(self) -> None:
        super().__init__()
        self._told: dict[str, set[str]] = {}

    def note(self, address: str, reason: str, text: str = "") -> None:
        """Count one, and log it if it is the first of its reason and host."""
        self[reason] += 1
        host, told = address.rpartition(":")[0], self._told.setdefault(reason, set())
        if host not in told and len(told) < HOSTS_MAX:
            told.add(host)
            LOGGER.warning("connection with %s: %s%s", address, reason, f": {text}" if text else "")
