"""What the status says about the fleets of a server (FL-9)."""

from collections.abc import Iterator, Sequence

from fusee.admin.status.group_view import Reason, ReasonCode
lazy from fusee.base.fleets import FleetInfo

WAITING_MS_MAX = 60_000
"""An autoscaler gets this long to start a worker, before the backlog of its fleet is a problem."""
NAMES_SHOWN = 5


def fleet_problems(fleets: Sequence[FleetInfo]) -> Iterator[Reason]:
    """Yield a problem for each fleet whose work has waited too long. An idle one is healthy."""
    for fleet in fleets:
        if fleet.waiting_ms >= WAITING_MS_MAX:
            text = f"fleet {fleet.name} has no worker and a backlog of {fleet.backlog:,}"
            if fleet.queue_slots:
                text += f", and holds {_slots(fleet)}"
            yield Reason(ReasonCode.FLEET_WITHOUT_WORKERS, text)


def notes_on(fleet: FleetInfo) -> Iterator[str]:
    """Say which of a fleet's workflows run elsewhere, and which queues it blocks."""
    for home in sorted(set(fleet.elsewhere.values())):
        names = [name for name, other in fleet.elsewhere.items() if other == home]
        more = f" and {len(names) - NAMES_SHOWN:,} more" if len(names) > NAMES_SHOWN else ""
        listed = ", ".join(names[:NAMES_SHOWN]) + more
        yield f"Fleet {home} runs {listed}, which fleet {fleet.name} has too."
    if fleet.queue_slots:
        yield f"Fleet {fleet.name} has no worker, and holds {_slots(fleet)}, where other runs wait."


def _slots(fleet: FleetInfo) -> str:
    return " and ".join(
        f"{count:,} {'slot' if count == 1 else 'slots'} of queue {queue}"
        for queue, count in fleet.queue_slots.items()
    )
