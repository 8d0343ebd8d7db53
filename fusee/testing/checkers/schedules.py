"""Check the runs that schedules have started, from the durable records alone."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

from fusee.base.durations import instant_us
from fusee.record.kinds import Closed, Started
from fusee.record.schedules import SCHEDULE

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from fusee.testing.checkers.facts import Facts


def wrong_starts(facts: Facts, may_overlap: Container[str]) -> Iterator[str]:
    """Yield each time that fired twice (SC-1) or early, and each forbidden overlap (SC-5).

    The records of deleted runs still count. `may_overlap` has the schedules that have used the
    policy `allow_all`. The runs must not continue as new ones.
    """
    first_runs: dict[str, str] = {}
    open_runs: dict[str, str] = {}
    for batch in facts.batches:
        # A batch is ordered by shard, so a start may precede the end that has allowed it.
        ended = {run for run, record in batch if type(record) is Closed}
        open_runs = {run: name for run, name in open_runs.items() if run not in ended}
        for run, record in batch:
            if type(record) is not Started or SCHEDULE not in record.attributes:
                continue
            name, run_id = str(record.attributes[SCHEDULE].value), run.rpartition("/")[0]
            if first_runs.setdefault(run_id, run) != run:
                yield f"{run_id} has fired twice: as {first_runs[run_id]} and as {run}"
            time = run_id.rpartition("@")[2]
            if time.endswith("Z") and record.at_us < instant_us(datetime.fromisoformat(time)):
                yield f"{run} was started before its time"
            if run in ended:
                continue
            others = [other for other, schedule in open_runs.items() if schedule == name]
            if others and name not in may_overlap:
                yield f"{run} was started while {others[0]} was open"
            open_runs[run] = name
