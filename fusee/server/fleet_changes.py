"""Move a workflow or retire a fleet, at an operator's request (FL-8)."""

import asyncio
from collections.abc import Callable, Mapping

from fusee.base.errors import ConfigError, NotPrimary
from fusee.record.schedules import SCHEDULE_WORKFLOW
lazy from fusee.server.reign import Reign
lazy from fusee.server.session import Fleet

CHECK_S = 0.05
"""How often a request looks whether its moves are done."""


class FleetChange:
    """One request. `current` returns the present reign, or raises `NotPrimary`."""

    def __init__(self, current: Callable[[], Reign]) -> None:
        self._current = current
        self._reign = current()
        self._fleets = self._reign.fleets

    def fleet_named(self, name: str) -> Fleet:
        """Return a fleet. Raises `ConfigError`."""
        if (fleet := self._fleets.named(name)) is None:
            known = ", ".join(sorted(one.name for one in self._fleets))
            raise ConfigError(f"there is no fleet {name!r} (known: {known})")
        return fleet

    async def move(self, workflow: str, target: Fleet) -> bool:
        """Give a workflow to a fleet that has it. Return False if that runs it already."""
        if workflow not in _names_in(target):
            raise ConfigError(
                f"fleet {target.name!r} does not have the workflow {workflow!r}; first start a"
                " worker of that fleet which registers it"
            )
        if target is self._fleets.default and not target.is_staffed:
            raise ConfigError("the default fleet keeps no workflow without a worker; start one")
        if self._fleets.home_of(workflow) is target:
            return False
        await self._move({workflow: target})
        return True

    async def retire(self, fleet: Fleet) -> bool:
        """Give a fleet's workflows to others, and forget it. Raises `ConfigError`."""
        self._check_stopped(fleet)
        await self._reign.backlog.count()
        self._check_reign()
        open_runs, fleets = self._reign.backlog.open_workflows(), self._fleets
        others = sorted(
            (one for one in fleets if one is not fleet), key=lambda one: not one.is_staffed
        )
        names = {other: _names_in(other) for other in others}
        moves: dict[str, Fleet] = {}
        for name in sorted({*fleets.homes, *open_runs, *_names_in(fleet)}):
            if fleets.home_of(name) is not fleet:
                continue
            heir = next((other for other in others if name in names[other]), None)
            if heir is None and name in open_runs and name != SCHEDULE_WORKFLOW:
                raise ConfigError(
                    f"fleet {fleet.name!r} has {open_runs[name]:,} open runs of {name!r}, and no"
                    " other fleet has that workflow; start one that has it, or terminate those runs"
                )
            # Someone must answer for the finished runs, for example to delete them.
            moves[name] = heir or next(iter(others), fleet)
        await self._move(moves)
        self._check_stopped(fleet)
        if fleet is not fleets.default and fleet in fleets.homes.values():
            raise ConfigError(f"fleet {fleet.name!r} has just got a workflow; try again")
        self._reign.retire(fleet)
        return True

    def _check_stopped(self, fleet: Fleet) -> None:
        if fleet.session_count:
            raise ConfigError(f"fleet {fleet.name!r} has workers; stop them, and then retire it")
        if self._reign.leases.has_leases(fleet):
            raise ConfigError(
                f"a lost worker of fleet {fleet.name!r} may still act until its lease has lapsed;"
                " try again in a few seconds"
            )

    def _check_reign(self) -> None:
        if self._current() is not self._reign:
            raise NotPrimary("this server has lost its role during the call")

    async def _move(self, moves: Mapping[str, Fleet]) -> None:
        leases = self._reign.leases
        leases.moves.requested.update(moves)
        leases.plan_again()
        try:
            while any(self._fleets.home_of(name) is not to for name, to in moves.items()):
                await asyncio.sleep(CHECK_S)
                self._check_reign()
        finally:
            leases.moves.requested.clear()
            leases.plan_again()


def _names_in(fleet: Fleet) -> set[str]:
    return {name for name, _ in fleet.known_code()}
