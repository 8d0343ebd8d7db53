"""Start the run that a debounced start has asked for while another run of its ID had begun.

The open run holds that start as a `NextStart` record, and passes it on to a run that continues or
resets it. The next run starts under the ticket that ends the chain, so no input is lost (QU-10).
"""

from msgspec.structs import replace

from fusee.base.durations import LATEST_US
from fusee.base.version import __version__
from fusee.record.encryption.turns import unreadable_in
from fusee.record.group import STARTS
from fusee.record.kinds import AnyRecord, Configured, NextStart, Queued, QueueStage, Started
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.turns.turn_split import Part
lazy from fusee.journal.control import ControlState


def is_unreadable(state: ControlState) -> bool:
    """Return whether a run must not end here, because the next run's input cannot be decrypted."""
    return state.next_start is not None and unreadable_in([state.next_start]) is not None


def begin_next_run(core: Core, ended: RunState, asked: NextStart) -> Part:
    """Add and queue the next run of a run that the table has closed; return its first group."""
    now_us = core.log.now_us()
    started = Started(
        ended.facts().workflow,
        asked.version,
        asked.input,
        asked.request_id,
        now_us,
        asked.python,
        __version__,
        asked.retention_s,
        asked.attributes,
        asked.trace_context,
        core.log.format_level,
    ).with_headers(asked.headers)
    start_us = max(asked.start_us, now_us)
    options = Configured(
        now_us, start_us, 0, asked.grace_us, asked.memo, asked.timeout_us, (), asked.since_us
    )
    records: list[AnyRecord]
    if asked.queue is None:
        deadline_us = asked.timeout_us and min(start_us + asked.timeout_us, LATEST_US)
        records = [started, replace(options, deadline_us=deadline_us)]
    else:
        records = [started, options, Queued(now_us, QueueStage.OUTSIDE, asked.queue)]
    run = core.table.add(ended.workflow_id, started)
    core.queue(run)
    return run, records, STARTS
