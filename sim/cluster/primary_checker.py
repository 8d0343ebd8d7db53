"""Check that no view has two primaries, and that a deposed primary soon stops acting."""

from __future__ import annotations


class PrimaryChecker:
    """Records each replica that becomes primary, and when."""

    def __init__(self) -> None:
        self._leads: dict[int, tuple[int, int]] = {}
        """View -> slot and life of who led it."""
        self._began_us: dict[int, int] = {}
        self._called: set[tuple[str, int, int]] = set()

    def begins(self, view: int, slot: int, life: int, now_us: int) -> str | None:
        """Note that a replica leads a view; return what is wrong with it."""
        known = self._leads.setdefault(view, (slot, life))
        self._began_us.setdefault(view, now_us)
        if known != (slot, life):
            return f"view {view} is led by replica {slot}, life {life}, and was by {known}"
        return None

    @property
    def count(self) -> int:
        """How many views were led."""
        return len(self._leads)

    def deposed_us(self, view: int) -> int | None:
        """Return when a later view than this one was first led; None if none is."""
        return min((us for later, us in self._began_us.items() if later > view), default=None)

    def calls(self, key: str, attempt: int, view: int) -> str | None:
        """Note a call of a step's function; return what is wrong: in one reign it is one call."""
        call = (key, attempt, view)
        if call in self._called:
            return f"step {key} was called twice as attempt {attempt} in the reign of view {view}"
        self._called.add(call)
        return None
