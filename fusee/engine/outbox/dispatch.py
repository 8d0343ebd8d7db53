"""Work through the outboxes of runs, a bounded number of messages at a time.

The scheduler calls `send_some` right after the turn that has filled an outbox, so a message usually
shares a batch with its cause. A longer outbox takes further turns in the ready queue, where it is
subject to the log's backpressure and lets the receivers run in between (OB-6).
"""

from collections.abc import Callable
from itertools import islice

from fusee.base.checksum import shard_of
from fusee.base.errors import KeyMissing, PayloadError, RunStoreDamaged
from fusee.base.ids import ShardId
from fusee.base.limits import MESSAGES_PER_TURN_MAX
from fusee.engine.encryption.policy import KEY_MISSING, check_readable, no_key_text
from fusee.engine.outbox.closing import send_to
from fusee.engine.outbox.links import leaves_messages, links_of
from fusee.engine.outbox.reopening import notify_parent
from fusee.engine.program import detailed
from fusee.engine.runs.lifecycle import hold
from fusee.engine.runs.lookup import CommandRefusal
from fusee.engine.runs.run_index import IndexMiss
from fusee.engine.runs.run_state import FinishedRun, Hold, RunState
from fusee.engine.timers import RELOAD_POSITION
from fusee.engine.turns.runner import close_if_ended
from fusee.record.group import encode_outbox_end, split_journal
lazy from fusee.engine.core import Core
lazy from fusee.engine.outbox.requests import check_reattached, send_request
lazy from fusee.journal.links import Links


def send_some(core: Core, run: RunState, links: Links) -> int:
    """Deliver the next messages of a run's outbox, and queue the run if work is left.

    Returns how many turns the work counts for, so that a long outbox does not block the loop.
    """
    if run.viewing:
        links.is_due = False  # A replay that only checks the code must not reach other runs.
        return 0
    if core.encryption.lacks_key:
        links.is_due = False  # The next engine with the key resumes the outbox (OB-8).
        return 0
    try:
        if run.closed_status is None:
            _send_requests(core, run, links)
        if run.closed_status is not None and links.is_due:
            _send_closing(core, run, links)
    except IndexMiss as miss:
        core.queue_when_known(run, miss)
        return 0
    except (PayloadError, RunStoreDamaged) as error:
        # A result cannot be decrypted or read. Nothing was appended for this message (OB-8).
        links.is_due = False
        text = f"the messages of run {run.key} wait until the engine is opened again: {error}"
        if run.closed_status is None:
            missing = detailed(KEY_MISSING, error.key_id) if isinstance(error, KeyMissing) else None
            hold(core, run, Hold(missing or "decode", text))
        else:
            core.diagnose("undelivered-message", text, run, subject=run.key)
    if links.is_due:
        core.queue(run)
    return MESSAGES_PER_TURN_MAX // 2 if links.is_due else 0


def _send_requests(core: Core, run: RunState, links: Links) -> None:
    """Deliver the oldest messages of an open run. Once none is left, the run may go on."""
    if links.must_notify and RELOAD_POSITION in run.timers:
        links.is_due = False  # Its parent had no room for it, and that timer repeats the notice.
        return
    before = run.workflow_id, run.ordinal - 1
    is_inheriting = core.remote is not None and core.remote.is_inheriting()
    if is_inheriting and run.ordinal > 1:
        _ensure_resumed(core, before)  # A worker loads the runs of a new shard in any order.
    earlier = core.table.sending.get(before)
    if earlier is not None and earlier.links is not None and earlier.links.is_due:
        # The earlier run goes first: it may end children whose IDs this run uses again (OB-6).
        send_some(core, earlier, earlier.links)
        return
    if core.remote is not None:
        core.remote.post_requests(run, links)
    elif links.must_notify:
        notify_parent(core, run)
        return
    elif links.unchecked:
        for _ in range(min(MESSAGES_PER_TURN_MAX, len(links.unchecked))):
            check_reattached(core, run, links.unchecked[-1])
            links.unchecked.pop()
        return
    else:
        for message in list(islice(links.unsent.values(), MESSAGES_PER_TURN_MAX)):
            check_readable(run, [message])
            send_request(core, run, message)
            if core.log.is_full:
                break
        if links.unsent:
            return
    links.is_due = False
    if run.program is None or run.program.machine.history is not None:
        core.queue(run)  # The outbox has taken the turn that would have loaded the run.
    elif not links.posted_count:
        close_if_ended(core, run, run.program)


def _send_closing(core: Core, run: RunState, links: Links) -> None:
    """Deliver the next messages of a closed run, and record it when none is left (OB-4)."""
    assert run.closed_status is not None
    if links.closing is None:
        links.closing = links.receivers(run.facts().parent, run.closed_status)
    if core.remote is not None:
        core.remote.post_closing(run, links)
        if links.posted_count:
            links.is_due = False  # The last receipt sets it again.
            return
    for _ in range(MESSAGES_PER_TURN_MAX):
        receiver = next(links.closing, None)
        if receiver is None:
            _end_outbox(core, run, links)
            return
        send_to(core, run, receiver)
        if core.log.is_full:
            return


def _end_outbox(core: Core, run: RunState, links: Links) -> None:
    key = run.workflow_id, run.ordinal
    links.is_due = False
    core.table.sending.pop(key, None)
    ticket = core.log.append(run.shard, encode_outbox_end(*key))
    if core.remote is not None:
        for action in core.remote.awaited.pop(key, ()):
            core.gate.when(ticket, action, None)


def _ensure_resumed(core: Core, key: tuple[str, int]) -> None:
    if core.table.sending.get(key) is None and _is_sending(core, key):
        resume_outbox(core, *key)


def _is_sending(core: Core, key: tuple[str, int]) -> bool:
    """Return whether the outbox of a closed run may still have messages."""
    if key in core.table.sending:
        return True
    row = core.table.index.row(*key)  # The engine may not have read it since it opened.
    return row is not None and bool(row.status and row.awake)


def when_sent(core: Core, closed: RunState | FinishedRun, action: Callable[[None], object]) -> None:
    """On a worker, call `action` once all messages of a closed run have their receipts."""
    assert core.remote is not None, "any other engine uses `send_before_deletion`"
    key = closed.workflow_id, closed.ordinal
    _ensure_resumed(core, key)
    if key in core.table.sending:
        core.remote.awaited.setdefault(key, []).append(action)
    else:
        action(None)


def send_before_deletion(core: Core, closed: RunState | FinishedRun) -> None:
    """Deliver all that is left in the outbox of a closed run, whose journal is about to go.

    Raises `CommandRefusal` if that needs a missing key. A worker uses `when_sent` instead.
    """
    if core.remote is not None or not _is_sending(core, (closed.workflow_id, closed.ordinal)):
        return
    run = _sender_of(core, closed)
    assert run.closed_status is not None
    for receiver in links_of(run).receivers(run.facts().parent, run.closed_status):
        if core.encryption.lacks_key:
            raise CommandRefusal(KeyMissing(no_key_text(core)), core.log.appended)
        try:
            send_to(core, run, receiver)
        except PayloadError as error:
            raise CommandRefusal(error, core.log.appended) from None


def resume_outbox(core: Core, workflow_id: str, ordinal: int) -> None:
    """Queue the outbox of a run that closed in an earlier reign, if it has one."""
    found = core.table.find(workflow_id, ordinal)
    run = None if found is None else _sender_of(core, found)
    if run is None or not leaves_messages(run):
        core.table.sending.pop((workflow_id, ordinal), None)
        return
    links_of(run).is_due = True
    core.table.sending[workflow_id, ordinal] = run
    core.queue(run)


def _sender_of(core: Core, closed: RunState | FinishedRun) -> RunState:
    """Return a copy of a closed run that can take turns in the ready queue. It is in no table."""
    shard = ShardId(shard_of(closed.workflow_id, core.table.shard_count))
    run = RunState(closed.workflow_id, closed.ordinal, shard, None, closed.codec)
    run.closed_status = closed.closed_status
    if isinstance(closed, FinishedRun):
        run.groups.extend(split_journal(closed.journal))
    else:
        run.groups.extend(closed.groups)
    return run
