"""The caller's side of an update: send it, wait for its end, and turn the reply into a result.

An update takes up to two requests. The first is answered when the run has accepted or refused the
update, and has the time limit of any other call. If the handler is still running then, the second
waits for it without a limit, as a wait for a run's result does.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from msgspec.structs import replace

from fusee.api.requests import Caller, StartRequest, UpdateRequest, UpdateResultRequest
from fusee.base.errors import PayloadTooLarge, UpdateFailed, WorkflowError
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.client.results import outcome_of
from fusee.engine.runs.update_index import UpdateReply, UpdateStage
from fusee.values.codec.payload import codec_for
from fusee.values.failure.encode import decode_failure
from fusee.values.failure.recorded import summary_of
lazy from fusee.wire.calls import StartMessage


def with_message(request: StartRequest, message: StartMessage) -> StartRequest:
    """Return a start with a message. Raises `PayloadTooLarge` if one group cannot hold both."""
    size_bytes = len(request.input) + len(message.payload)
    if size_bytes > PAYLOAD_BYTES_MAX:
        where = f"the arguments of {request.workflow_id!r} and the value of {message.name!r}"
        text = (
            f"{where} have {size_bytes:,} bytes together, but the limit is {PAYLOAD_BYTES_MAX:,};"
            " start the run first, and send the message separately"
        )
        raise PayloadTooLarge(text, size_bytes, PAYLOAD_BYTES_MAX, where)
    return replace(request, message=message)


async def send_update(
    client: Caller, request: UpdateRequest, before_wait: Callable[[], Awaitable[None]] | None = None
) -> UpdateReply:
    """Send an update, and return the reply once the update has ended or was refused.

    `before_wait` runs before the wait for a handler that has not ended, and may raise.
    """
    reply = await client.call(request)
    if reply.stage is not UpdateStage.ACCEPTED:
        return reply
    if before_wait is not None:
        await before_wait()
    ended = await client.call(
        UpdateResultRequest(request.workflow_id, reply.ordinal, reply.update_id)
    )
    return replace(ended, input_differs=True) if reply.input_differs else ended


def result_of(workflow_id: str, name: str, reply: UpdateReply) -> bytes:
    """Return the payload of an update's result, or raise the error that says why it has none."""
    if reply.stage is UpdateStage.COMPLETED:
        return reply.payload
    if reply.stage is UpdateStage.REFUSED:
        raise decode_failure(reply.payload)
    cause = _cause_of(f"{workflow_id}/{reply.ordinal}", reply)
    raise UpdateFailed(f"update {name!r} failed: {summary_of(cause)}") from cause


def _cause_of(run_key: str, reply: UpdateReply) -> BaseException:
    if reply.closed is None:
        return decode_failure(reply.payload)
    try:
        outcome_of(run_key, reply.closed, codec_for(Any, where=f"result of run {run_key}"))
    except WorkflowError as error:
        return error
    return WorkflowError(f"run {run_key} ended before the handler did")
