"""What workers and operators know of the fleets of a server."""

from collections.abc import Mapping
from typing import NamedTuple

import msgspec

DEFAULT_FLEET = "default"
"""The fleet of the workers that name none."""


class FleetView(NamedTuple):
    """The fleet of a worker, and that of each workflow."""

    own: str
    homes: Mapping[str, str]
    """By workflow, its fleet, unless that is the default one."""

    def other_fleet_of(self, workflow: str) -> str:
        """Return the fleet that runs a workflow, or "" if that is the worker's own."""
        home = self.homes.get(workflow, DEFAULT_FLEET)
        return "" if home == self.own else home


class FleetInfo(msgspec.Struct, frozen=True):
    """One fleet of a server."""

    name: str
    workers: int
    workflows: list[str]
    """The workflows whose runs belong to it, as far as their names are known."""
    elsewhere: dict[str, str]
    """The workflows that it has registered and that another fleet runs, each with that fleet."""
    has_schedules: bool
    builds: list[str]
    """Those of its connected workers."""
    shards: dict[str, int]
    """Like `WorkerReport.shards`."""
    open_runs: int
    backlog: int
    """The runs that are active or due, and the calls and messages that wait for a worker."""
    waiting_ms: int
    """For how long it has had a backlog and no worker."""
    queue_slots: dict[str, int]
    """While it has no worker: by queue, the slots that its runs hold while other runs wait."""


def no_worker_in(fleet: str) -> str:
    """Return the text with which a server gives a call back, or refuses it."""
    return f"fleet {fleet!r} has no worker that answers; start one, or see `fusee fleet list`"
