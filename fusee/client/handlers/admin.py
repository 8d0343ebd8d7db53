"""Serve the requests about the whole engine: limits, queues, audit trail, time and backups."""

from msgspec.structs import asdict, astuple

from fusee.api import requests
from fusee.api.archive_report import ArchiveReport
from fusee.api.clock_report import ClockReport
from fusee.base.clock_corrections import lead_text
from fusee.base.logging import logger
from fusee.client.actor import log_action
from fusee.engine.commands import restore_pause
from fusee.engine.commands.clock import correct_clock
from fusee.engine.commands.limits import change_limit, permits_of
lazy from fusee.client import audit
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.queues.runs import change_queue, describe_queues
lazy from fusee.engine.reports.list_types import QueueInfo
lazy from fusee.engine.steps.permits import LimitInfo
lazy from fusee.record.kinds import AuditEntry

LOGGER = logger("fusee")


async def list_limits(
    local: LocalDispatcher, request: requests.ListLimitsRequest
) -> list[LimitInfo]:
    """List the limits, and who has changed them."""
    local.check_usable()
    limits = permits_of(local.core).describe()  # Only committed changes are in force.
    limits = await audit.with_changes(local, "limit", limits, hides_data=request.hides_data)
    await local.confirmed()
    return limits


async def override_limit(
    local: LocalDispatcher, request: requests.ChangeLimitRequest
) -> list[LimitInfo]:
    """Change or reset a limit, record who did so, and return its new state."""
    name, size, request_id, per_us, burst, *_ = astuple(request)
    await local.admit()
    await local.call_or_refuse(change_limit, local.core, name, size, per_us, burst, request_id)
    if size is None:
        action, detail, text = "reset", "", f"reset limit {name!r}"
    else:
        options = audit.bounds_text({"per_us": per_us, "burst": burst})
        values = f"{size}, {options}" if options else str(size)
        action, detail, text = "set", f"size={values}", f"set limit {name!r} to {values}"
    await audit.record(local, "limit", name, action, request, detail)
    await local.committed(local.core.log.appended)
    log_action(text, request.by, request.reason)
    limits = [info for info in permits_of(local.core).describe() if info.name == name]
    return await audit.with_changes(local, "limit", limits, hides_data=True)


async def list_queues(
    local: LocalDispatcher, request: requests.ListQueuesRequest
) -> list[QueueInfo]:
    """List the queues, and who has changed them."""
    local.check_usable()
    if request.skips_store:
        await local.confirmed()
    elif local.search is not None:  # Only the store knows paused runs, and a quorum confirms.
        await local.ask_store(lambda search: search.catch_up())
    local.check_usable()
    queues = describe_queues(local.core, skips_store=request.skips_store)
    await local.committed(local.core.log.appended)
    if request.skips_store:
        return queues
    return await audit.with_changes(local, "queue", queues, hides_data=request.hides_data)


async def control_queue(
    local: LocalDispatcher, request: requests.ChangeQueueRequest
) -> list[QueueInfo]:
    """Change, pause or resume a queue, record who did so, and return its new state."""
    await local.admit()
    verb, bounds = request.verb, request.bounds
    await local.call_or_refuse(change_queue, local.core, verb, bounds, request.request_id)
    queues = [info for info in describe_queues(local.core) if info.name == bounds.name]
    given = audit.bounds_text({**asdict(bounds), "name": None})
    await audit.record(local, "queue", bounds.name, verb, request, given)
    await local.committed(local.core.log.appended)
    done = {"pause": "paused", "resume": "resumed"}.get(verb, verb)
    text = f"{done} queue {bounds.name!r}{' to ' if given else ''}{given}"
    log_action(text, request.by, request.reason)
    return await audit.with_changes(local, "queue", queues, hides_data=True)


async def append_audit(local: LocalDispatcher, request: requests.AppendAuditRequest) -> None:
    """Add a worker's entry to the audit trail."""
    await local.admit()
    audit.append(local, request.kind, request.entry)
    await local.committed(local.core.log.appended)


async def read_audit(
    local: LocalDispatcher, request: requests.ReadAuditRequest
) -> list[list[AuditEntry]]:
    """Read the audit trail for a worker."""
    entries = await audit.read(local, request)
    await local.confirmed()
    return entries


async def correct_time(
    local: LocalDispatcher, request: requests.CorrectClockRequest
) -> ClockReport:
    """Report how far group time is ahead of the clocks, and record that if the request says so."""
    await local.admit()
    core, corrected_us = local.core, 0
    now_us, ahead_us = core.log.now_us(), core.log.ahead_us()
    clock_us = now_us - ahead_us
    real_us = clock_us - core.corrections.offset_us
    if request.records:
        # A run that has closed by the clocks' time may have done so before they went wrong (TM-7).
        last_expiry_us = await local.ask_store(lambda search: search.last_expiry_us(clock_us))
        await local.admit()
        corrected_us = await local.call_or_refuse(correct_clock, core, last_expiry_us)
    lead = lead_text(corrected_us)
    if corrected_us:
        await audit.record(local, "clock", "", "correct", request, lead)
    await local.committed(core.log.appended)
    await local.confirmed()
    if corrected_us:
        LOGGER.diagnose("clock-corrected", "an operator has set the time back by %s", lead)
        log_action(f"set the time back by {lead}", request.by, request.reason)
    return ClockReport(real_us, ahead_us, bool(corrected_us), await audit.clock_corrections(local))


async def backup(local: LocalDispatcher, request: requests.BackupRequest) -> ArchiveReport:
    """Report the position of the log. If there is a backup, its service adds the rest."""
    local.check_usable()
    await local.confirmed()
    log = local.core.log
    return ArchiveReport(log.recent_us, log.committed_op, local.core.is_paused)


async def end_restore_pause(
    local: LocalDispatcher, request: requests.EndRestorePauseRequest
) -> bool:
    """Let a restored engine run, and return whether it was paused."""
    await local.admit()
    was_paused, ticket = local.guarded(restore_pause.resume, local.core)
    await local.committed(ticket)
    await local.confirmed()
    return was_paused
