"""Know which pools have a step worker that no deploy check keeps from work (RP-20)."""

lazy from fusee.wire.calls import StepPoll


class PassedPools:
    """The pools of the step workers that have passed, and have polled recently."""

    def __init__(self, silent_ticks_max: int, unknown_ticks: int) -> None:
        """For the first `unknown_ticks`, any pool may have a step worker that has not polled."""
        self._silent_ticks_max = silent_ticks_max
        self._unknown_ticks = unknown_ticks
        self._ticks = 0
        self._workers: dict[str, tuple[list[str], int]] = {}
        """By step worker, its pools and the tick of its last request."""

    def note(self, asked: StepPoll) -> bool:
        """Take a request, and return whether its step worker has just stopped serving."""
        if asked.is_closing or asked.is_unchecked:
            return self._workers.pop(asked.worker, None) is not None
        if pools := asked.pools or self._workers.get(asked.worker, ([], 0))[0]:
            self._workers[asked.worker] = pools, self._ticks
        return False

    def tick(self) -> None:
        """Forget the step workers that have fallen silent."""
        self._ticks += 1
        oldest = self._ticks - self._silent_ticks_max
        self._workers = {name: one for name, one in self._workers.items() if one[1] >= oldest}

    def without_passed(self, pools: list[str]) -> list[str]:
        """Return those pools in which a step worker that has not passed may take attempts."""
        if self._ticks < self._unknown_ticks:
            return []
        served = {pool for own, _ in self._workers.values() for pool in own}
        return [pool for pool in pools if pool not in served]
