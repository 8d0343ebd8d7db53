"""The order of the stored starts that will join the same lane of a queue (SQ-7)."""

from collections import OrderedDict


class StoredLanes:
    """The starts that have not been executed, by lane. Only the first of a lane may be sent."""

    def __init__(self) -> None:
        self._lane_of: dict[int, int] = {}
        self._lanes: dict[int, OrderedDict[int, str]] = {}
        """By lane, the number and the workflow ID of each start, oldest first."""

    def add(self, lane: int, number: int, workflow_id: str, *, is_oldest: bool = False) -> None:
        """Add a call as the newest or the oldest of its lane. The lane 0 means none."""
        if lane:
            self._lane_of[number] = lane
            starts = self._lanes.setdefault(lane, OrderedDict())
            starts[number] = workflow_id
            starts.move_to_end(number, last=not is_oldest)

    def must_wait(self, number: int) -> bool:
        """Return whether an earlier start is in a call's lane."""
        lane = self._lane_of.get(number)
        return lane is not None and next(iter(self._lanes[lane])) != number

    def remove(self, number: int) -> str | None:
        """Remove a call, and return the workflow ID of the start that is then first in its lane."""
        if (lane := self._lane_of.pop(number, None)) is None:
            return None
        starts = self._lanes[lane]
        del starts[number]
        if not starts:
            del self._lanes[lane]
        return next(iter(starts.values()), None)
