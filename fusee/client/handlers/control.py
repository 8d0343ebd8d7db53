"""Cancel, terminate, pause, resume, delete, dismiss, reset and retry runs."""

from functools import partial
from typing import Any

from msgspec.structs import replace

from fusee.api import requests
from fusee.base.ids import Ticket
from fusee.client.actor import log_action
from fusee.client.handlers.reads import read_run, ticket_of, wait_for_replay
from fusee.engine.command_types import ControlResult, Deleted
from fusee.engine.commands import delete
from fusee.engine.commands.control import control
from fusee.engine.outbox.reopening import when_notified
from fusee.engine.reset_types import ResetResult, StoredTurns
from fusee.engine.runs.lifecycle import is_loading
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.record.kinds import Actor, Status
lazy from fusee.client import audit
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.client.reset_source import call_prepared, prepare_source
lazy from fusee.engine.commands import dismiss, fork
lazy from fusee.engine.commands.fork import turns_of
lazy from fusee.engine.commands.reset import may_cut, reset, retry
lazy from fusee.engine.commands.reset_plan import Source

AnyReset = requests.ResetRequest | requests.ForkRequest


async def control_run(local: LocalDispatcher, request: requests.ControlRequest) -> ControlResult:
    """Cancel, terminate, pause or resume a run."""
    # It does not wait for room: stopping a run may be what relieves the log.
    local.check_usable()
    result, ticket = await local.call_or_refuse(
        control,
        local.core,
        request.workflow_id,
        request.ordinal,
        request.action,
        request.reason,
        request.id_or_new(local.entropy),
        is_retry=request.is_retry and request.request_id is not None,
        by=request.by,
        stops_at_reset=request.stops_at_reset,
    )
    await local.committed(ticket)
    if result.has_changed:
        await local.wait_for_backlog(request.workflow_id)
    else:
        await local.confirmed()
    return result


async def delete_run(local: LocalDispatcher, request: requests.DeleteRequest) -> Deleted:
    """Delete a run that has ended, and record who has deleted it."""
    core, workflow_id, ordinal = local.core, request.workflow_id, request.ordinal
    await local.admit()
    if found := await local.call_or_refuse(delete.find_deletable, core, workflow_id, ordinal):
        # The entry comes first, so no run is deleted without one.
        await audit.record(local, "run", f"{workflow_id}/{found}", "delete", request)
        local.check_usable()
        ordinal = found
    deleted, ticket = await local.call_or_refuse(delete.delete, core, workflow_id, ordinal)
    await local.committed(ticket)
    if deleted.was_there:
        run = f"{workflow_id}/{deleted.ordinal}"
        log_action(f"deleted run {run!r}", request.by, request.reason)
    else:
        await local.confirmed()
    return deleted


async def dismiss_run(local: LocalDispatcher, request: requests.DismissRequest) -> None:
    """Dismiss the failure of a run or take that back, and record who has done so."""
    core, workflow_id, ordinal = local.core, request.workflow_id, request.ordinal
    run, action = f"{workflow_id}/{ordinal}", "dismiss" if request.is_dismissed else "undismiss"
    await local.admit()
    await local.call_or_refuse(dismiss.check_dismissable, core, workflow_id, ordinal)
    # The entry comes first, so no failure is hidden without one.
    await audit.record(local, "dismissal", run, action, request)
    local.check_usable()
    ticket = await local.call_or_refuse(
        dismiss.set_dismissed, core, workflow_id, ordinal, is_dismissed=request.is_dismissed
    )
    await local.committed(ticket)
    log_action(f"{action}ed run {run!r}", request.by, request.reason)


async def reset_run(local: LocalDispatcher, request: requests.ResetRequest) -> ResetResult:
    """Start the next run of an ID from a position of this one."""
    workflow_id, source = request.workflow_id, _find(local, request.workflow_id, request.ordinal)
    prepared = await prepare_source(local, workflow_id, source, request.to, request.reapply)
    await local.admit()
    result, ticket = await call_prepared(
        local,
        reset,
        local.core,
        workflow_id,
        request.ordinal,
        request.id_or_new(local.entropy),
        **_reset_options(local, request, prepared),
    )
    return await _answer_reset(local, request, result, ticket)


async def fork_run(local: LocalDispatcher, request: requests.ForkRequest) -> ResetResult:
    """Reset a run to a new ID, unless an earlier attempt of the request has done so."""
    core, workflow_id, unique = local.core, request.workflow_id, request.id_or_new(local.entropy)
    await local.admit()
    found = await local.call_or_refuse(fork.find_fork, core, workflow_id, unique)
    if found is None:
        address = request.source_id, request.source_ordinal
        source = fork.source_of(core, *address, await _all_turns(local, *address))
        # The ordinal is higher only if the ID has been used, and the command then plans again.
        prepared = await prepare_source(local, workflow_id, source, request.to, request.reapply, 1)
        await local.admit()
        found = await call_prepared(
            local,
            fork.fork,
            core,
            workflow_id,
            source,
            unique,
            **_reset_options(local, request, prepared),
        )
    return await _answer_reset(local, request, *found)


def _find(local: LocalDispatcher, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
    local.check_usable()
    return local.core.table.find(workflow_id, ordinal)


def _reset_options(
    local: LocalDispatcher, request: AnyReset, prepared: Source | None
) -> dict[str, Any]:
    return {
        "prepared": prepared,
        "to": request.to,
        "reapply": request.reapply,
        "version": request.version,
        "versions_of": local.versions_of,
        "confirmed_to": request.confirmed_to,
        "is_dry_run": request.is_dry_run,
        "actor": Actor(request.by, request.reason),
    }


async def _answer_reset(
    local: LocalDispatcher, request: AnyReset, result: ResetResult, ticket: Ticket
) -> ResetResult:
    await local.committed(ticket)
    if request.is_dry_run:
        await local.confirmed()
        return result
    return await _with_state(local, request.workflow_id, result)


async def _all_turns(local: LocalDispatcher, workflow_id: str, ordinal: int) -> StoredTurns:
    """Fetch the committed turns of a run, which may belong to another worker."""
    caller = local.router or local
    turns: list[bytes] = []
    while True:
        page = await caller.call(requests.StoredTurnsRequest(workflow_id, ordinal, len(turns)))
        turns += page.turns
        if len(turns) >= page.count:
            return replace(page, turns=turns)


async def stored_turns(local: LocalDispatcher, request: requests.StoredTurnsRequest) -> StoredTurns:
    """Return one page of the turns that a fork copies."""
    read = partial(turns_of, first=request.first)
    return await read_run(local, request.workflow_id, request.ordinal, read)


async def retry_run(local: LocalDispatcher, request: requests.RetryRequest) -> ResetResult:
    """Continue a failed or held run."""
    workflow_id, ordinal, member = request.workflow_id, request.ordinal, request.member
    run = _find(local, workflow_id, ordinal)
    prepared = await prepare_source(local, workflow_id, run) if run and may_cut(run) else None
    await local.admit()
    unique, actor = request.id_or_new(local.entropy), Actor(request.by, request.reason)
    result, ticket = await call_prepared(
        local,
        retry,
        local.core,
        workflow_id,
        ordinal,
        member,
        unique,
        actor,
        request.accepts_inputs,
        request.start,
        request.accepted_code,
        prepared,
    )
    await local.committed(ticket)
    return await _with_state(local, workflow_id, result)


async def _with_state(local: LocalDispatcher, workflow_id: str, result: ResetResult) -> ResetResult:
    """Add to the result of a reset or a retry whether its run is held or has failed at once."""
    if local.core.remote is not None:  # Wait until the parent has linked the run again (CH-7).
        await local.wait(partial(when_notified, local.core, workflow_id))

    def is_replaying() -> bool:
        run = local.core.table.find(workflow_id, result.ordinal)
        return isinstance(run, RunState) and (is_loading(run) or run.queued)

    await wait_for_replay(is_replaying)
    local.check_usable()
    run = local.core.table.find(workflow_id, result.ordinal)
    if run is not None:
        held = run.held.reason if isinstance(run, RunState) and run.held else None
        result = replace(result, held=held, has_failed=run.closed_status is Status.FAILED)
        await local.committed(ticket_of(run))
    await local.confirmed()
    return result
