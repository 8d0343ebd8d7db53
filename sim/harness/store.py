"""A harness of a run store that survives crashes, fed from a log that is trimmed behind it."""

from __future__ import annotations

import sqlite3

from fusee.testing.world.device import PowerLost
from sim.store.world import Countdown, StoreWorld

SECOND_US = 1_000_000
HOUR_US = 3600 * SECOND_US
STATEMENTS = 30
"""More than a transaction has."""


class StoreHarness(StoreWorld):
    """Scripts one store. The final `check` compares all its answers with the model."""

    def catch_up(self) -> None:
        """Commit what was added, and let the store apply it. No savepoint yet."""
        self.commit()
        self.run_for(SECOND_US)

    def lose_power(self, statement: int) -> None:
        """Commit, and crash at the given statement of the store's next transaction."""
        self.commit()
        self.fault = Countdown(statement, PowerLost())
        self.run_for(SECOND_US // 2)
        self.crash(lambda images: images[-1])

    def fill_disk(self, statement: int) -> None:
        """Commit, and make the disk full for a while from the given statement on."""
        self.commit()
        self.fault = Countdown(statement, sqlite3.OperationalError("database or disk is full"))
        self.run_for(SECOND_US // 2)
        self.fault = None
        self.run_for(3 * SECOND_US)
