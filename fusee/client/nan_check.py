"""Refuse the text "NaN" for a float in an external request, because NaN passes every range check.

Only new requests of an HTTP client, the command line or the UI come here. The decoder still reads
that text, because stored values, step workers and the SDKs use it (CA-12).
"""

from contextlib import suppress
from typing import Any

import msgspec

from fusee.api.nan_text import find_nan_text
from fusee.api.requests import NAN_TEXT, QueryRequest, SignalRequest, StartRequest, UpdateRequest
from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import stop_text
from fusee.base.errors import DecodeError, PayloadMismatch
from fusee.client.code_types import input_plans
from fusee.engine.commands import query as query_command
from fusee.engine.commands.query import NAN_QUERY
from fusee.engine.commands.update import find_update
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.sdk.workflow import Workflow, name_bare_argument
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.core import Core
lazy from fusee.record.completion_token import Token
lazy from fusee.sdk.schedules.messages import PUT

Message = SignalRequest | UpdateRequest | QueryRequest


def check_arguments(core: Core, workflow: Workflow[Any, Any], data: bytes) -> None:
    """Check the arguments of a start or of a schedule, as plain JSON."""
    given = msgspec.json.decode(data, type=dict[str, msgspec.Raw])
    for key, codec, _ in workflow.signature.parameters:
        if key in given and (place := find_nan_text([codec.plan], bytes(given[key]))):
            _refuse(core, f"the argument {key!r} of {workflow.name!r}", place)


def check_start_message(local: LocalDispatcher, request: StartRequest) -> None:
    """Check the signal or the update that comes with a start. It may define a schedule."""
    message = request.message
    assert message is not None
    if request.workflow == SCHEDULE_WORKFLOW:
        with suppress(DecodeError, msgspec.DecodeError):  # The schedule's code refuses those.
            _check_schedule(local, message.name, message.payload)
    elif NAN_TEXT in message.payload:
        kind = "update" if message.is_update else "signal"
        workflow = local.registry.find(request.workflow, request.version)
        plans = input_plans(workflow, kind, message.name) if workflow else []
        if place := find_nan_text(plans, message.payload):
            _refuse(local.core, f"{kind} {message.name!r}", place)


def _check_schedule(local: LocalDispatcher, name: str, payload: bytes) -> None:
    """If this engine lacks the workflow, the sender goes on to ask a worker that has it."""
    if name != PUT.name:
        return
    definition, registry = PUT.codecs[0].decode(payload).definition, local.registry
    if NAN_TEXT in definition.input and registry.versions(definition.workflow):
        version = definition.version or registry.newest(definition.workflow).version
        if workflow := registry.find(definition.workflow, version):
            check_arguments(local.core, workflow, name_bare_argument(workflow, definition.input))


async def check_message(local: LocalDispatcher, request: Message) -> None:
    """Check a message against its declaration, or else against the run's handler or wait."""
    run, name, payload = (request.workflow_id, request.ordinal), request.name, request.payload
    kind = str(request.__struct_config__.tag)
    update_id = request.update_id if isinstance(request, UpdateRequest) else None

    def find_workflow() -> tuple[str, str] | None:
        found = local.core.table.follow(*run)
        if found is None or (update_id and find_update(local.core, found, update_id)):
            return None  # The request gets its usual refusal, or its earlier answer.
        return found.facts().workflow, found.facts().version

    code = await local.call_or_refuse(find_workflow)
    if code is None or (workflow := local.registry.find(*code)) is None:
        return
    if plans := input_plans(workflow, kind, name):
        place = find_nan_text(plans, payload)
    else:
        place = await _ask_run(local, run, f"{kind} {name}", payload)
    if place:
        await local.committed(local.core.log.appended)
        _refuse(local.core, f"{kind} {name!r}", place)


async def check_completion(local: LocalDispatcher, token: Token, payload: bytes) -> None:
    """Check the value of an open completion. Only its run's code knows the type."""
    run = token.workflow_id, token.ordinal
    if place := await _ask_run(local, run, f"completion {token.position}", payload):
        _refuse(local.core, "the completion's value", place)


async def _ask_run(
    local: LocalDispatcher, run: tuple[str, int | None], receiver: str, payload: bytes
) -> str:
    """Return the place of the text, or "" if there is none or the run's code cannot answer."""
    name = NAN_QUERY + receiver
    answer = await local.wait(
        lambda take: query_command.query(local.core, *run, name, payload, take)
    )
    return answer.decode() if isinstance(answer, bytes) else ""


def _refuse(core: Core, subject: str, place: str) -> None:
    """Raise `PayloadMismatch`, unless the setting `diagnostics` allows the text."""
    text = f'{subject} has the text "NaN" for a float, which passes every range check'
    finding = Finding("nan-text", f"{text}; send a number", subject, logger="fusee")
    core.write_log([finding])  # The place may have the keys of the user's data.
    if core.policy.stops("nan-text"):
        raise PayloadMismatch(stop_text(Finding("nan-text", f"{text}; send a number at {place}")))
