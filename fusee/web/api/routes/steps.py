"""The routes of step workers. docs/contribute/step-protocol.md specifies them."""

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Raw

from fusee.api.requests import PollStepsRequest
from fusee.api.step_documents import StepResult, is_encrypted, read_write
from fusee.base.errors import DecodeError
from fusee.base.limits import HEARTBEAT_DETAILS_BYTES_MAX, KIB, NAME_BYTES_MAX, STEP_SLOTS_MAX
from fusee.values.codec.payload import too_large
from fusee.web.api.route import ApiCall, ApiRoute
from fusee.web.api.schemas import NoParameters
from fusee.web.identity import Role
from fusee.wire.calls import FinishStatus, StepPoll, StepReport

_Name = Annotated[str, Meta(min_length=1, max_length=NAME_BYTES_MAX)]
_Names = Annotated[list[_Name], Meta(max_length=1_000)]
_Token = Annotated[str, Meta(pattern=r"^[0-9a-f]{32}\.[0-9a-f]{16}$")]
_Slots = Annotated[int, Meta(ge=0, le=STEP_SLOTS_MAX)]


class TokenOutcome(msgspec.Struct, forbid_unknown_fields=True):
    """An attempt's outcome, as `outcome` or `encrypted`."""

    token: _Token
    outcome: dict[str, Any] | None = None
    encrypted: bytes = b""


class PollBody(msgspec.Struct, forbid_unknown_fields=True):
    """What a step worker can take, and what it runs."""

    worker: _Name
    pools: _Names = []
    steps: _Names = []
    slots: _Slots = 0
    has_key: bool = False
    running: Annotated[list[_Token], Meta(max_length=10_000)] = []
    closing: bool = False
    prefetch: _Slots = 0
    outcomes: Annotated[list[TokenOutcome], Meta(max_length=STEP_SLOTS_MAX)] = []

    def __post_init__(self) -> None:
        if (self.slots or self.prefetch) and not self.pools:
            raise ValueError('a request with "slots" or "prefetch" needs "pools"')
        if self.slots and self.prefetch:
            raise ValueError('give "slots" and "prefetch" in separate requests')


class FinishBody(PollBody, kw_only=True):
    """An attempt's outcome, as `outcome` or `encrypted`. The fields of a poll ask for the next."""

    token: _Token
    outcome: dict[str, Any] | None = None
    encrypted: bytes = b""


class StepHeartbeatBody(msgspec.Struct, forbid_unknown_fields=True):
    """An attempt's heartbeat, with its progress as `details` or `encrypted`."""

    worker: _Name
    token: _Token
    details: Any = None
    encrypted: Annotated[bytes, Meta(max_length=HEARTBEAT_DETAILS_BYTES_MAX + KIB)] = b""


class WrittenItem(msgspec.Struct, forbid_unknown_fields=True):
    """One item, and the name of its stream."""

    stream: _Name
    value: Any


class StepWriteBody(msgspec.Struct, forbid_unknown_fields=True):
    """An attempt's next items, as `first` and `items`, or as `encrypted`."""

    worker: _Name
    token: _Token
    first: Annotated[int, Meta(ge=0, le=2**53)] | None = None
    items: list[WrittenItem] = []
    encrypted: bytes = b""


class NewAttempt(msgspec.Struct, omit_defaults=True):
    """An attempt for the step worker to run, as `call` or `encrypted`."""

    token: str
    call: Any = None
    encrypted: bytes = b""


class StepsResponse(msgspec.Struct, omit_defaults=True):
    """The new attempts, the tokens of those that should stop, and the lease period in seconds."""

    attempts: list[NewAttempt]
    stop: list[str]
    lease: float
    status: FinishStatus | None = None
    ended: list[str] = []
    harmless: list[str] = []
    decided: list[str] | None = None


async def poll_steps(call: ApiCall[NoParameters, PollBody]) -> StepsResponse:
    """Wait for attempts of remote steps, and renew the leases of those that are running."""
    return await _ask(call, call.body, None)


async def send_step_heartbeat(call: ApiCall[NoParameters, StepHeartbeatBody]) -> StepsResponse:
    """Report that an attempt of a remote step is making progress."""
    body = call.body
    details = b"" if body.details is None else msgspec.json.encode(call.sent["details"])
    if len(details) > HEARTBEAT_DETAILS_BYTES_MAX:
        raise too_large(len(details), HEARTBEAT_DETAILS_BYTES_MAX, "the details of a heartbeat")
    report = StepReport(body.token, False, _ciphertext(body.encrypted) or details)
    return await _ask(call, PollBody(body.worker), report)


async def write_step_items(call: ApiCall[NoParameters, StepWriteBody]) -> StepsResponse:
    """Write items of a remote step to its run's streams. Repeat it while it is "pending"."""
    body = call.body
    is_plain = body.first is not None and body.items and not body.encrypted
    if not (is_plain or (body.encrypted and body.first is None and not body.items)):
        raise ValueError(
            'give "items", as [{"stream": ..., "value": ...}], and "first", the number of items'
            " that this token has written before"
        )
    data = _ciphertext(body.encrypted)
    if is_plain:
        items = [WrittenItem(**one) for one in call.sent["items"]]
        try:
            read_write(data := msgspec.json.encode({"first": body.first, "items": items}))
        except DecodeError as error:
            raise ValueError(str(error)) from None
    return await _ask(call, PollBody(body.worker), StepReport(body.token, False, data, True))


async def finish_step(call: ApiCall[NoParameters, FinishBody]) -> StepsResponse:
    """Send the outcome of a remote step's attempt. Repeat it while the status is "pending"."""
    body = call.body
    if body.outcomes:
        raise ValueError('send "outcomes" with a poll')
    return await _ask(call, body, StepReport(body.token, True, _outcome_in(body, call.sent)))


def _outcome_in(body: FinishBody | TokenOutcome, sent: Mapping[str, Any]) -> bytes:
    if (body.outcome is None) == (not body.encrypted):
        raise ValueError('give "outcome", as {"value": ...} or {"failure": {"message": ...}}')
    outcome = _ciphertext(body.encrypted) or msgspec.json.encode(sent["outcome"])
    try:
        if body.outcome is not None:
            msgspec.json.decode(outcome, type=StepResult)
    except msgspec.ValidationError as error:
        raise ValueError(f"invalid outcome: {error}") from None
    return outcome


def _ciphertext(given: bytes) -> bytes:
    if given and not is_encrypted(given):
        raise ValueError('"encrypted" is not a ciphertext of Fusee')
    return given


async def _ask(call: ApiCall[Any, Any], body: PollBody, report: StepReport | None) -> StepsResponse:
    poll = StepPoll(
        *(body.worker, body.pools, body.steps, body.slots, body.running, report, body.closing),
        prefetch=body.prefetch,
        outcomes=[
            (one.token, _outcome_in(one, call.sent["outcomes"][index]))
            for index, one in enumerate(body.outcomes)
        ],
    )
    reply = await call.target.call(PollStepsRequest(poll, body.has_key))
    attempts = [
        NewAttempt(token, encrypted=data) if is_encrypted(data) else NewAttempt(token, Raw(data))
        for token, data in reply.calls
    ]
    status = reply.status if report is not None and report.has_status else None
    return StepsResponse(
        attempts, reply.stop, reply.lease_s, status, reply.ended, reply.harmless, reply.decided
    )


ROUTES = tuple(
    ApiRoute("POST", path, Role.WORK, handler, StepsResponse, body=body, ends_with_client=waits)
    for path, handler, body, waits in (
        ("/steps/finish", finish_step, FinishBody, False),
        ("/steps/poll", poll_steps, PollBody, True),
        ("/steps/heartbeat", send_step_heartbeat, StepHeartbeatBody, False),
        ("/steps/write", write_step_items, StepWriteBody, False),
    )
)
