"""The durable records of each run in a crash test; see `sim.checkers.facts`."""

from __future__ import annotations

from sim.checkers import facts
from sim.checkers.facts import Facts, batch_of
from tests.support.fakes.ram_device import RamDevice

__all__ = ["Facts", "batch_of", "facts_of"]


def facts_of(image: RamDevice) -> Facts:
    """Read the log of an image; the image stays as it is."""
    return facts.facts_of(image.copy()) or Facts()
