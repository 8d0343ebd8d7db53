"""Count refused connections, and log each kind once."""

from collections import Counter

from fusee.base.logging import logger

LOGGER = logger("fusee.peers")


class RefusalCounter(Counter[str]):
    """The number of refused connections, by reason."""

    def note(self, address: str, reason: str, text: str = "") -> None:
        """Count a refusal, and log it if it is the first for its reason and host."""
        self[reason] += 1
        line = f"connection with {address}: {reason}{text and ': '}{text}"
        # Each reason has its own quota of lines, so that scanners cannot hide a member's error.
        subject = reason, address.rpartition(":")[0]
        LOGGER.diagnose("connection-refused", line, subject=subject, quota=reason)
