"""Generate random changes to the runs of a log."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.record.attributes import DISMISSED, Attribute, AttributeKind
from fusee.record.kinds import Status

if TYPE_CHECKING:
    from random import Random

    from fusee.record.attributes import Changes
    from fusee.testing.world.coverage import Marks
    from sim.store.run_log import RunLog

RUN_MARKS: Final = tuple(
    f"run:{what}"
    for what in (
        "continued", "deleted-on-request", "described", "dismissed", "items", "large", "parked",
        "woken",
    )
)  # fmt: skip
HOUR_US: Final = 3_600_000_000
CHANGES: Final[tuple[Changes, ...]] = (
    {"Total": Attribute(AttributeKind.NUMBER, 0.5)},
    {"Total": Attribute(AttributeKind.TEXT, "none"), "Paid": None},
    {"Total": None, "Paid": Attribute(AttributeKind.BOOL, value=True)},
)


def change(log: RunLog, random: Random, marks: Marks) -> None:
    """Let one of a dozen IDs do the next thing."""
    name = f"{random.randrange(12)}"
    log.now_us += random.choice((0, 0, 1, 1_000_000, HOUR_US))
    ordinal = random.randint(1, log.ordinals.get(name, 0) + 1)
    if random.random() < 0.1 and log.may_delete(name, ordinal):
        log.delete(name, ordinal, is_successor=ordinal % 2 == 0)
        marks.hit("run:deleted-on-request")
        return
    if not log.is_open(name):
        log.start(name, retention_s=random.choice((0, 1, 7200, 360_000)))
        return
    known = log.runs[name, log.ordinals[name]]
    if random.random() < 0.2:
        values = [random.randbytes(random.choice((1, 20, 3000))) for _ in range(ordinal % 5)]
        log.write(name, random.choice(("tokens", "status")), values)
        marks.hit("run:items")
    chance = random.random()
    if chance < 0.3 and not known.is_parked:
        log.park(name, random.choice((0, log.now_us + HOUR_US * random.randrange(3))))
        marks.hit("run:parked")
    elif chance < 0.5:
        status = Status.FAILED if 0.4 < chance < 0.48 else Status.COMPLETED
        log.close(name, status, is_sending=chance > 0.45)
    elif chance < 0.6:
        log.continue_run(name, unread=random.randrange(2), retention_s=random.choice((1, 7200)))
        marks.hit("run:continued")
    elif chance < 0.7:
        log.inherit(name)
        for key in [key for key, one in log.runs.items() if one.is_sending][:1]:
            log.end_outbox(*key)
    elif chance < 0.8:
        log.describe(name, random.choice(CHANGES))
        marks.hit("run:described")
        for key in [key for key, one in log.runs.items() if one.has_failed][-2:]:
            log.dismiss(*key, is_dismissed=DISMISSED not in log.runs[key].attributes)
            marks.hit("run:dismissed")
    else:
        if known.is_parked:
            marks.hit("run:woken")
        size_bytes = random.choice((1, 100, 1500))
        log.work(name, random.randbytes(size_bytes))
        if size_bytes > 1000:
            marks.hit("run:large")
