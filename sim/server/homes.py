"""Follow the fleets in the committed log: which one runs each workflow, and each run (FL-1)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.fleets import DEFAULT_FLEET
from fusee.base.limits import SHARD_COUNT
from fusee.record.group import DELETES

if TYPE_CHECKING:
    from fusee.record.group import Group
    from fusee.record.kinds import FleetsChanged
    from sim.checkers.facts import Facts
    from sim.checkers.ledger import Ledger


class Homes:
    """Its indexes of leases have the server's form, but a fleet keeps its number for ever."""

    def __init__(self, ledger: Ledger) -> None:
        self.by_workflow: dict[str, str] = {}
        """The fleet of each workflow, unless that is the default one."""
        self._ledger = ledger
        self._numbers = {DEFAULT_FLEET: 0}
        self._recorded_names = {0: DEFAULT_FLEET}

    @property
    def facts(self) -> Facts:
        """The committed records."""
        return self._ledger.facts

    def on_recorded(self, change: FleetsChanged) -> None:
        """Take the next committed table of fleets."""
        self._recorded_names = {0: DEFAULT_FLEET} | {row.number: row.name for row in change.fleets}
        self.by_workflow = {name: row.name for row in change.fleets for name in row.workflows}

    def index(self, fleet: str, shard: int) -> int:
        """Return the index of a fleet's lease of a shard."""
        return self._numbers.setdefault(fleet, len(self._numbers)) * SHARD_COUNT + shard

    def index_of_row(self, recorded: int) -> int | None:
        """Return the index of a recorded lease, or None if the log does not have its fleet."""
        fleet = self._recorded_names.get(recorded // SHARD_COUNT)
        return None if fleet is None else self.index(fleet, recorded % SHARD_COUNT)

    def of_run(self, run: str) -> str:
        """Return the fleet of a run, such as "order-1/2", whose start is committed."""
        started = self.facts.started.get(run)
        return self.by_workflow.get("" if started is None else started.workflow, DEFAULT_FLEET)

    def of_group(self, group: Group) -> set[str]:
        """Return the fleets that may append a group of the last committed batch.

        The fleet of an ID's newest kept run also deletes the others, and sends their messages.
        """
        newest = self.facts.newest.get(group.workflow_id, 0)
        is_past = self.by_workflow and (group.marks & DELETES or group.ordinal < newest)
        ordinals = range(1, newest + 1) if is_past else (group.ordinal,)
        return {self.of_run(f"{group.workflow_id}/{ordinal}") for ordinal in ordinals}
