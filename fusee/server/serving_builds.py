"""What a server remembers of the builds that have served each fleet last (DC-12, FL-10)."""

from collections.abc import Mapping, Sequence
from typing import Protocol

from fusee.engine.served_builds import merge_served, record_served, served_builds, unreadable_inputs
from fusee.replay.deploy_files import DeployFiles, Served
lazy from fusee.engine.core import Core
lazy from fusee.server.fleets import FleetTable
lazy from fusee.server.session import Fleet


class ServingBuilds(Protocol):
    """The memory of one fleet. Its methods may raise `RunStoreDamaged`."""

    @property
    def recorded(self) -> Sequence[str] | None:
        """The builds that the log names, or None if it has never named any."""
        ...

    @property
    def served(self) -> Served:
        """What was serving at the last `note`."""
        ...

    def unreadable(self) -> tuple[int, ...]:
        """Return the fingerprints of the inputs that the recorded builds cannot decode."""
        ...

    def record(self, builds: Mapping[str, Sequence[int] | None]) -> None:
        """See `record_served`."""
        ...

    def note(self, served: Served) -> None:
        """Remember what is serving."""
        ...


class DefaultFleetBuilds:
    """Uses the record and the file that an engine uses too."""

    def __init__(self, core: Core, files: DeployFiles) -> None:
        self._core = core
        self._files = files
        self.recorded = served_builds(core)

    @property
    def served(self) -> Served:
        """See `ServingBuilds.served`."""
        return self._files.served

    def unreadable(self) -> tuple[int, ...]:
        """See `ServingBuilds.unreadable`."""
        return unreadable_inputs(self._core.table)

    def record(self, builds: Mapping[str, Sequence[int] | None]) -> None:
        """See `ServingBuilds.record`."""
        record_served(self._core, builds)
        self.recorded = served_builds(self._core)

    def note(self, served: Served) -> None:
        """See `ServingBuilds.note`."""
        self._files.note_served(served)


class NamedFleetBuilds:
    """Uses the fleet's row. Only memory has the held runs."""

    def __init__(self, fleets: FleetTable, fleet: Fleet) -> None:
        self._fleets = fleets
        self._fleet = fleet
        self.served = Served(code=sorted(fleet.code) or None)

    @property
    def recorded(self) -> Sequence[str]:
        """See `ServingBuilds.recorded`."""
        return self._fleet.builds

    def unreadable(self) -> tuple[int, ...]:
        """See `ServingBuilds.unreadable`."""
        return self._fleet.unreadable

    def record(self, builds: Mapping[str, Sequence[int] | None]) -> None:
        """See `ServingBuilds.record`."""
        fleet = self._fleet
        before = fleet.builds, fleet.unreadable
        fleet.builds, fleet.unreadable = after = merge_served(*before, builds)
        if after != before:
            self._fleets.record()

    def note(self, served: Served) -> None:
        """See `ServingBuilds.note`."""
        self.served = served
