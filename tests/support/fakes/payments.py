"""A service for tests of resets, which fails the test if one key ever gets two inputs."""

from __future__ import annotations

from fusee import Signal, current_step

review: Signal[bool] = Signal[bool]("review")


class Bank:
    """Remembers the key of every call. The operations in `down` raise `ConnectionError`."""

    def __init__(self, down: set[str] | None = None) -> None:
        self.down = down or set()
        self.amount = 10
        self.keys: list[str] = []
        self.attempts: list[int] = []
        self.inputs: dict[str, tuple[str, int]] = {}

    async def call(self, what: str, amount: int) -> str:
        step = current_step()
        self.keys.append(step.key)
        self.attempts.append(step.attempt)
        assert self.inputs.setdefault(step.key, (what, amount)) == (what, amount), step.key
        if what in self.down:
            raise ConnectionError(f"{what} is down")
        return f"{what} {amount}"
