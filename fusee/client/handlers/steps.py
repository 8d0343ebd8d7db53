"""Serve completions, remote steps, transactional steps and the steps of an earlier primary."""

from functools import partial
from typing import Any

from fusee.api import requests
from fusee.engine.commands import complete
from fusee.engine.commands import query as query_command
from fusee.record.kinds import Outcome
from fusee.values.codec.js_tags import JS_MARK, for_python
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.client.nan_check import check_completion
lazy from fusee.engine.commands import namespace
lazy from fusee.engine.commands.namespace import are_keys_in_use
lazy from fusee.engine.steps.outcome_transfer import accept


async def finish_completion(local: LocalDispatcher, request: requests.CompleteRequest) -> None:
    """Record the outcome of a completion, after its run's code has checked a value (CP-4)."""
    core, token, payload = local.core, request.token, request.payload
    if JS_MARK in payload and not request.is_failure:
        payload = for_python(payload)
    await local.admit()
    if not request.is_failure and await local.call_or_refuse(complete.is_open, core, token):
        if request.is_external and requests.NAN_TEXT in payload:
            await check_completion(local, token, payload)
        name = f"{complete.CHECK_QUERY}{token.position}"
        ask = partial(query_command.query, core, token.workflow_id, token.ordinal, name, payload)
        answer = await local.wait(ask)
        await local.admit()
        # If the operation has ended meanwhile, the caller gets that refusal instead.
        is_refused = isinstance(answer, BaseException)
        if is_refused and await local.call_or_refuse(complete.is_open, core, token):
            await local.confirmed()
            raise answer
    outcome = Outcome.FAILURE if request.is_failure else Outcome.VALUE
    ticket = await local.call_or_refuse(complete.complete, core, token, outcome, payload)
    await local.committed(ticket)


async def check_token(local: LocalDispatcher, request: requests.CheckTokenRequest) -> None:
    """Refuse a completion token that no run has issued."""
    await local.admit()
    await local.call_or_refuse(complete.is_open, local.core, request.token)


async def heartbeat(local: LocalDispatcher, request: requests.HeartbeatRequest) -> None:
    """Note that the holder of a completion token is alive."""
    token, details = request.token, request.details
    await local.admit()
    ticket = await local.call_or_refuse(complete.heartbeat, local.core, token, details)
    await local.committed(ticket)
    await local.confirmed()  # Most heartbeats append nothing.


async def call_broker(local: LocalDispatcher, request: requests.Request[Any]) -> Any:
    """Pass a request about remote steps to the broker."""
    local.check_usable()
    return await (local.broker or local.open_broker()).call(request)


async def get_namespace(local: LocalDispatcher, request: requests.NamespaceRequest) -> str:
    """Return the namespace of transactional steps. The first request records it (DB-1)."""
    await local.admit()
    local.guarded(namespace.record_namespace, local.core, local.group_id)
    await local.committed(local.core.log.appended)
    chosen = namespace.read_namespace(local.core.table)
    return f"{chosen} {local.group_id.hex()}" if request.with_group_id else chosen


async def keys_in_use(local: LocalDispatcher, request: requests.KeysInUseRequest) -> list[bool]:
    """Say for each run whether a step may still get one of its idempotency keys."""
    local.check_usable()
    answers = [are_keys_in_use(local.core.table, *run) for run in request.runs]
    await local.committed(local.core.log.appended)
    await local.confirmed()
    return answers


async def deleted_end(local: LocalDispatcher, request: requests.DeletedEndRequest) -> int:
    """Return when a deleted run had ended. The run store has only committed facts."""
    local.check_usable()
    return local.core.table.index.deleted_end_us(request.workflow_id, request.ordinal)


async def accept_outcomes(local: LocalDispatcher, request: requests.OutcomesRequest) -> None:
    """Record the step outcomes of an earlier primary, for the steps that are still pending.

    Returns once they are durable, so that the sender may forget them.
    """
    await local.admit()
    local.guarded(accept, local.core, request.outcomes)
    await local.committed(local.core.log.appended)
    await local.confirmed()  # A primary that is itself deposed may not know these steps.
