"""Check a start that has come from outside this engine, before anything is appended.

The command line, the UI and the HTTP API have no workflow code, so the first engine that has it
chooses the version and encodes the arguments. The engine that executes a start checks it again,
because it may run another release than the sender (CA-3).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from fusee.api.requests import NAN_TEXT, Caller, CheckedStart, CheckStartRequest, StartRequest
from fusee.base.errors import DecodeError, PayloadMismatch, UnknownWorkflow
from fusee.base.language import is_host
from fusee.base.names import check_id
from fusee.base.run_rules import call_at_level
from fusee.sdk.workflow import name_bare_argument
from fusee.values.codec.js_tags import JS_MARK
lazy from fusee.api.plain_values import plain_if_tagged
lazy from fusee.base.remote_versions import RemoteVersions
lazy from fusee.client import nan_check
lazy from fusee.engine.core import Core
lazy from fusee.sdk.registry import Registry


class OtherWorkers(Struct, frozen=True):
    """The workflow versions that only other workers have, and the way to those workers (SV-18)."""

    code: RemoteVersions
    caller: Caller


async def _call_at_once(work: Callable[[], Any]) -> Any:
    return work()


class KnownCode(Struct, frozen=True):
    """What an engine that runs workflows needs to check a start."""

    core: Core
    registry: Registry
    accepts_unknown_workflows: bool
    others: OtherWorkers | None = None
    """None unless this engine is a worker."""
    with_runs: Callable[[Callable[[], Any]], Awaitable[Any]] = _call_at_once
    """Calls a function that looks up runs. A worker may have to fetch them first."""


async def check_start(
    code: KnownCode | None, request: StartRequest, *, is_plain_json: bool, executor: str | None
) -> StartRequest:
    """Return a start with its version, its encoded arguments and its retention.

    Args:
        code: None on a server or a client, which leaves the check to a worker.
        request: The start as it was sent.
        is_plain_json: Whether its sender has no workflow code.
        executor: The name of this engine in errors, if it is about to execute the start. None if it
            passes the start to its own caller.

    Raises:
        UnknownWorkflow: The workflow or its version is not registered.
        PayloadMismatch: The arguments do not match the workflow.
    """
    check_id(request.workflow_id, what="workflow ID")
    if code is None:
        return request
    retention_s = request.retention_s
    if is_plain_json:
        asked = CheckStartRequest(
            request.workflow, request.version, request.input, is_external=request.is_external
        )
        checked = await check_arguments(code, asked)
        retention_s = checked.retention_s
        request = replace(
            request, version=checked.version, input=checked.input, retention_s=retention_s
        )
    elif code.others is not None and executor is not None:
        data = _untagged(code.core, request.input)
        bound = bind_foreign(code.registry, request.workflow, request.version, data)
        request = request if bound is request.input else replace(request, input=bound)
    if executor is not None:
        retention_s = await code.with_runs(partial(_check_on_executor, code, request, executor))
    return replace(request, retention_s=retention_s, is_acknowledged=True)


def _untagged(core: Core, data: bytes) -> bytes:
    """Return the input of a start from TypeScript as plain JSON, in a fleet of Python."""
    if core.fleets is None or not data.startswith(b'{"input":') or JS_MARK not in data or is_host():
        return data
    return plain_if_tagged(data)


def bind_foreign(registry: Registry, name: str, version: str, data: bytes) -> bytes:
    """Return the arguments of a start from another language under this code's names (FL-11)."""
    workflow = registry.find(name, version)
    return data if workflow is None else workflow.signature.bind_foreign(data)


async def check_arguments(code: KnownCode, request: CheckStartRequest) -> CheckedStart:
    """Like `check_own_arguments`, but ask another worker if only that one has the code."""
    if code.others is not None:
        remote = code.others.code.versions(request.workflow)
        if request.version:
            is_remote = request.version in remote
        else:
            is_foreign = code.others.code.is_foreign(request.workflow)
            is_remote = bool(remote) and (
                is_foreign or not code.registry.versions(request.workflow)
            )
        if is_remote:
            return await code.others.caller.call(request)
    return check_own_arguments(code.core, code.registry, request)


def check_own_arguments(core: Core, registry: Registry, request: CheckStartRequest) -> CheckedStart:
    """Choose the version, and encode the arguments. Raises `UnknownWorkflow`, `PayloadMismatch`."""
    name, data = request.workflow, request.input or b""
    registry.check_known(name)
    workflow = registry.find(
        name, request.version or registry.choose(name, error=ValueError).version
    )
    if workflow is None:
        known = ", ".join(registry.versions(name))
        raise UnknownWorkflow(
            f"workflow {name}@{request.version} is not registered (registered: {known})"
        )
    if request.takes_bare_argument:
        data = name_bare_argument(workflow, data)
    if data.lstrip(b"{ \t\r\n").startswith(b'"input"'):  # An SDK names no parameter (FL-11).
        data = workflow.signature.bind_foreign(_untagged(core, data))
    payload = call_at_level(core.log.format_level, workflow.signature.check_json, data)
    if request.is_external and NAN_TEXT in data:
        nan_check.check_arguments(core, workflow, data)
    return CheckedStart(workflow.version, payload, workflow.retention_s)


def _check_on_executor(code: KnownCode, request: StartRequest, executor: str) -> int:
    """Check a start against the code of the engine that executes it, and return its retention."""
    if code.core.table.of_request(request.workflow_id, request.request_id) is not None:
        return 0  # A primary of another release has already started the run.
    workflow = code.registry.find(request.workflow, request.version)
    if workflow is None:
        return _retention_without_code(code, request, executor)
    try:
        workflow.signature.decode_call(request.input)
    except DecodeError as error:
        text = f"the arguments do not match the workflow on {executor}: {error}"
        raise PayloadMismatch(text) from None
    return workflow.retention_s


def _retention_without_code(code: KnownCode, request: StartRequest, executor: str) -> int:
    """Return the retention for a workflow that the executor lacks, or raise `UnknownWorkflow`.

    An accepted run is held until an engine with its code is the primary, or gets its shard (SV-19).
    """
    name, version, others = request.workflow, request.version, code.others
    if others is not None and (retention_s := others.code.retention_s(name, version)) is not None:
        return retention_s
    known = ", ".join(code.registry.versions(name)) or "none"
    missing = (
        f"workflow {name}@{version} is not registered with {executor}"
        f" (registered versions: {known})"
    )
    if others is not None:
        raise UnknownWorkflow(f"{missing}, nor with any other worker: start one that has it")
    if not code.accepts_unknown_workflows:
        advice = (
            "roll out the release that has it to all replicas first, or set"
            " accept_unknown_workflows = true to hold such runs until a replica that has it leads"
        )
    elif request.on_conflict == "terminate_existing":
        advice = (
            "accept_unknown_workflows does not apply with terminate_existing, which would replace"
            " an open run with one that is held. Start it again when the deploy has finished"
        )
    elif request.retention_s is None:
        advice = "accept_unknown_workflows applies only to a start whose sender has the code"
    else:
        return request.retention_s
    raise UnknownWorkflow(f"{missing}: {advice}")
