"""Choose the fleet for each call, so that two fleets never work on one ID at a time (FL-2, FL-3).

An ID without a kept run has no fleet, and calls for it may go to any. So the first call *pins* the
ID to its fleet, until that has answered all calls for the ID.
"""

from __future__ import annotations

from dataclasses import dataclass

from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
lazy from fusee.server.leases import LeaseTable
lazy from fusee.server.session import Fleet, PendingCall
lazy from fusee.server.shared_log import SharedLog


@dataclass(slots=True)
class _Pin:
    fleet: Fleet
    count: int = 0
    """How many calls for the ID that fleet has not answered."""
    is_contested: bool = False
    """A call waits for another fleet. Later calls must not keep it waiting for ever."""


class IdPins:
    """The pinned IDs of one reign."""

    def __init__(self, log: SharedLog, leases: LeaseTable) -> None:
        self._log = log
        self._leases = leases
        self._fleets = leases.fleets
        self._pins: dict[str, _Pin] = {}

    def place(self, call: PendingCall) -> tuple[int, bool]:
        """Return a call's lease, and whether it may go there now. Raises `RunStoreDamaged`."""
        workflow_id, fleets = call.workflow_id, self._fleets
        assert workflow_id is not None
        shard, pin = shard_of(workflow_id, SHARD_COUNT), self._pins.get(workflow_id)
        pinned = self._log.changing_fleets.get(workflow_id) if pin is None else pin.fleet
        fleet, may_go = fleets.fleet_of(workflow_id), True
        if fleet is None:
            may_go = pin is None or not pin.is_contested
            if call.code is not None:
                fleet = fleets.home_of(call.code[0])
                may_go &= call.code[0] not in self._leases.moves.pending
            elif call.source_id is not None:
                fleet = fleets.fleet_of(call.source_id)
            fleet = fleet or pinned or self._any_fleet(call, shard)
        if pinned is not None and pinned is not fleet:
            may_go = False
            if pin is not None:
                pin.is_contested = True
        return fleet.number * SHARD_COUNT + shard, may_go

    def _any_fleet(self, call: PendingCall, shard: int) -> Fleet:
        """Choose a fleet to say that an ID has no run. A hung one must not delay that."""
        leases, origin = self._leases, call.origin
        if not callable(origin) and origin.leases and leases.owner_of(origin.fleet.leases[shard]):
            return origin.fleet
        owners = [one for fleet in self._fleets if (one := leases.owner_of(fleet.leases[shard]))]
        if owners:
            return max(owners, key=lambda one: (not one.is_congested, one.heard_ns)).fleet
        return next((one for one in self._fleets if one.is_staffed), self._fleets.default)

    def add(self, call: PendingCall, fleet: Fleet) -> None:
        """Pin the ID of a call that has been sent to a fleet."""
        assert call.workflow_id is not None
        call.is_pinning = True
        self._pins.setdefault(call.workflow_id, _Pin(fleet)).count += 1

    def remove(self, call: PendingCall) -> None:
        """Note that a pinning call has ended."""
        assert call.workflow_id is not None
        call.is_pinning, pin = False, self._pins[call.workflow_id]
        pin.count -= 1
        if not pin.count:
            del self._pins[call.workflow_id]
            if pin.is_contested:
                self._leases.request_plan()  # This also sends the calls that were queued.
