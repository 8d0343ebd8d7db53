"""Decide which workflows change their fleets, and when that is safe (FL-5, FL-8).

    wanted ──both fleets release all shards──> moved and recorded ──> both get their shards again

A workflow that has no runs moves without that pause.
"""

from collections.abc import Callable
from functools import cache
from typing import Protocol, cast

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import FLEET_WORKFLOWS_MAX
from fusee.base.logging import logger
from fusee.engine.runs.run_state import RunState
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.server.session import Fleet, code_of
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.server.fleets import FleetTable
lazy from fusee.store.reader import Reader

LOGGER = logger("fusee.server")


class FleetLeases(Protocol):
    """What moves need to know of the leases."""

    def has_leases(self, fleet: Fleet) -> bool:
        """Return whether any worker may act for a fleet, or is about to."""
        ...

    def has_reserved(self, fleet: Fleet) -> bool:
        """Return whether a lost worker of a fleet may still return to its leases."""
        ...


class FleetMoves:
    """The moves of one reign."""

    def __init__(self, table: RunTable, fleets: FleetTable, leases: FleetLeases) -> None:
        self._table = table
        self._fleets = fleets
        self._leases = leases
        self.requested: dict[str, Fleet] = {}
        """The moves for which operators wait."""
        self.pending: dict[str, Fleet] = {}
        """The moves that wait for releases. New runs of their workflows wait too."""
        self._started: set[str] | None = set()
        """The workflows that have been started in this reign, or None if they are too many."""

    def note_start(self, workflow: str) -> None:
        """Note a start that has just been appended."""
        if self._started is not None:
            self._started.add(workflow)
            if len(self._started) > FLEET_WORKFLOWS_MAX:
                self._started = None

    def plan(self) -> set[Fleet]:
        """Make the moves that are safe now. Return the fleets that must release their shards."""
        fleets, has_leases = self._fleets, self._leases.has_leases
        self.note_code()
        moves = self.pending = self._wanted()
        if not fleets.is_divided:
            # Its workers may be executing calls of which the server does not know (FL-3).
            if has_leases(fleets.default):
                return set(fleets)
            fleets.is_divided = True
        in_use = cache(self._in_use)
        for workflow, target in list(moves.items()):
            is_paused = not (has_leases(target) or has_leases(fleets.home_of(workflow)))
            if is_paused or self._is_unused(workflow, in_use):
                self._move(workflow, moves.pop(workflow))
        return {*moves.values(), *map(fleets.home_of, moves)}

    def note_code(self) -> None:
        """Remember each fleet's code. That of a build which may never get work does not count."""
        for fleet in self._fleets:
            if serving := [one for one in fleet.staff() if one.has_passed or one.leases]:
                fleet.code = code_of(serving)

    def _wanted(self) -> dict[str, Fleet]:
        fleets = self._fleets
        names = {fleet: {name for name, _ in code_of(fleet.staff())} for fleet in fleets}
        has_reserved = {fleet: self._leases.has_reserved(fleet) for fleet in fleets}
        moves: dict[str, Fleet] = {}
        for target in fleets:
            for name in sorted(names[target]):
                home = fleets.home_of(name)
                is_settled = not (has_reserved[home] or has_reserved[target])
                if is_settled and name not in names[home] and self._yields(home, name, target):
                    moves.setdefault(name, target)
        moves.update(self.requested)
        return {name: to for name, to in moves.items() if to is not fleets.home_of(name)}

    def _yields(self, home: Fleet, workflow: str, target: Fleet) -> bool:
        """Return whether a fleet gives up a workflow that none of its present workers has."""
        if home.is_staffed:
            return True
        if self._leases.has_leases(home):
            return False
        if workflow == SCHEDULE_WORKFLOW or all(name != workflow for name, _ in home.code):
            return True
        # A fleet that is scaled to zero keeps its workflows, unless it is the default one.
        return home is self._fleets.default and any(one.has_passed for one in target.staff())

    def _in_use(self) -> set[str]:
        """Return the workflows of the runs in memory, and of the starts that workers have got."""
        runs = self._table.in_memory()
        names = {
            run.facts().workflow if isinstance(run, RunState) else run.workflow for run in runs
        }
        workers = (worker for fleet in self._fleets for worker in fleet.workers)
        return names.union(
            call.code[0] for one in workers for call in one.routed.values() if call.code
        )

    def _is_unused(self, workflow: str, in_use: Callable[[], set[str]]) -> bool:
        if self._started is None or workflow in self._started:
            return False
        try:
            return not (
                cast("Reader", self._table.index).has_runs(workflow) or workflow in in_use()
            )
        except RunStoreDamaged:
            return False

    def _move(self, workflow: str, target: Fleet) -> None:
        home = self._fleets.home_of(workflow)
        self._fleets.set_home(workflow, target)
        what = "the schedules" if workflow == SCHEDULE_WORKFLOW else f"workflow {workflow!r}"
        LOGGER.info("fleet %r runs %s, in place of fleet %r", target.name, what, home.name)
