"""The result of a checker that counts its comparisons."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(slots=True)
class Comparison:
    """A checker's result. If `count` is zero, the check proved nothing."""

    count: int = 0
    """The number of items compared."""
    wrong: list[str] = field(default_factory=list[str])
    """One message for each item that is wrong."""
