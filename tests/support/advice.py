"""Find the advice to restore a directory from a backup."""

from __future__ import annotations

import re

_ADVICE = re.compile(r"\brestore\b[^.]* from (a|one|its|the|the same) backup", re.IGNORECASE)
_CONDITION = re.compile(r"do not|never|no other (replicas|copy)|if there is none", re.IGNORECASE)


def unconditional_advice(text: str) -> list[str]:
    """Return the sentences that advise a restore, and do not exclude a replica with peers."""
    sentences = re.split(r"(?<=\.) ", " ".join(text.split()))
    return [one for one in sentences if _ADVICE.search(one) and not _CONDITION.search(one)]
