"""One attempt on a step worker, and the document that says how it has ended."""

import inspect
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from types import MappingProxyType
from typing import Any, Self

import msgspec
from msgspec import Raw
from msgspec.structs import replace

from fusee.api.step_documents import (
    ABSENT,
    NULL,
    Kind,
    StepCall,
    StepFailure,
    StepResult,
    decrypted,
    encrypted,
    is_encrypted,
)
from fusee.base.declined import StepDeclined
from fusee.base.exceptions import add_note
from fusee.base.limits import MIB
from fusee.executor.attempt import ObservedStep, may_be_incidental, refused_write
from fusee.executor.timeouts import CHECKS_PER_TIMEOUT
from fusee.executor.unstorable import mark_unstorable
from fusee.record.encryption.cipher import Cipher, key_id_of
from fusee.sdk.current import CancelReason, decode_details, encode_details
from fusee.step_worker.items import ItemSender, check_nesting
from fusee.values.codec.payload import too_large
from fusee.values.failure.brief import describe_failure
from fusee.values.failure.encode import encode_failure
lazy from fusee.executor.item_buffer import ItemBuffer

type _Encrypt = Callable[[Kind, str, bytes], bytes]

ENCRYPTED_RESULT_BYTES_MAX = 3 * MIB
"""The base64 of a larger result does not fit into a request."""
BEAT_INTERVAL_S_MAX = 1.0
_read_call = msgspec.json.Decoder(StepCall).decode


class Job(ObservedStep):
    """One attempt on this step worker, and what `current_step()` returns to its function."""

    uses_http = True
    """Whether its documents must fit into the requests of the HTTP API."""

    def __init__(
        self, token: str, call: StepCall, encrypt: _Encrypt | None, on_beat: Callable[[], None]
    ) -> None:
        self.token = token
        self.call = call
        self.encrypt = encrypt
        """Set if the call was encrypted. The answers are then encrypted too."""
        self.attempt = call.attempt
        self.deadline = time.monotonic() + call.timeout if call.timeout else None
        self.sent_details = b""
        """The newest details whose earlier items are all recorded."""
        self.has_beaten = self.has_ended = False
        self.interrupt: Callable[[], object] | None = None
        """Cancels the task of an async function, from any thread."""
        self.runs_in: int | Awaitable[Any] | None = None
        """The ID of the thread that has called the function, or what that call has returned."""
        self.items: ItemSender
        """Set before the function is called."""
        self._on_beat = on_beat

    @classmethod
    def of(
        cls, token: str, document: bytes, cipher: Cipher | None, on_beat: Callable[[], None]
    ) -> Self:
        """Return the attempt of a call, which may be encrypted. Raises `KeyMissing`."""
        if not is_encrypted(document):
            return cls(token, _read_call(document), None, on_beat)
        call = _read_call(decrypted(cipher, "call", token, document))
        # During a rotation, the run's owner may not have this step worker's first key.
        return cls(token, call, partial(encrypted, cipher, key_id=key_id_of(document)), on_beat)

    def sealed(self, kind: Kind, document: bytes) -> bytes:
        """Return a document for the owner, encrypted if the call was."""
        return document if self.encrypt is None else self.encrypt(kind, self.token, document)

    @property
    def beat_interval_s(self) -> float:
        """The pause after a heartbeat, before the next one is sent."""
        return min((self.call.heartbeat or float("inf")) / CHECKS_PER_TIMEOUT, BEAT_INTERVAL_S_MAX)

    @property
    def key(self) -> str:
        """See `StepContext.key`."""
        return self.call.key

    @property
    def name(self) -> str:
        """See `StepContext.name`."""
        return self.call.step

    @property
    def workflow(self) -> str:
        """See `StepContext.workflow`."""
        return self.call.workflow

    @property
    def headers(self) -> Mapping[str, str]:
        """See `StepContext.headers`."""
        return MappingProxyType(self.call.headers)

    @property
    def details(self) -> Any:
        """See `StepContext.details`."""
        return decode_details(bytes(self.call.details))

    @property
    def is_on_loop(self) -> bool:
        """Whether the function needs the event loop to end."""
        return not self.has_ended and inspect.isawaitable(self.runs_in)

    def heartbeat(self, details: object = None) -> None:
        """See `StepContext.heartbeat`."""
        self.take_heartbeat(encode_details(details))

    def take_heartbeat(self, payload: bytes) -> None:
        """Note a heartbeat with its encoded details, which may be empty."""
        if payload:
            self.items.add_details(payload)
        self._request_beat()

    def send_details(self, details: bytes) -> None:
        """Have details sent with a heartbeat, and with the outcome."""
        self.sent_details = details
        self._request_beat()

    def _request_beat(self) -> None:
        if not self.has_beaten:
            self.has_beaten = True
            self._on_beat()

    def write_item(self, name: str, payload: bytes) -> ItemBuffer | None:
        """See `RunningStep.write_item`."""
        if self.encrypt is None and self.uses_http:
            check_nesting(name, payload)
        buffer = self.items.buffer
        if not self.items.add(name, payload):
            raise refused_write(self, name)
        return buffer if buffer.is_full else None

    def request_stop(self, reason: CancelReason) -> None:
        """Ask the function to stop, once: a second cancellation would interrupt its cleanup."""
        if not self.is_stop_requested:
            self._note_stop(reason)
            if self.interrupt is not None:
                self.interrupt()


def outcome_of(
    job: Job, payload: bytes = b"", *, error: BaseException | None = None, is_final: bool = False
) -> bytes:
    """Return the outcome of a function that has returned a payload or raised an error."""
    failure = None
    if error is not None:
        recorded = encode_failure(error)
        kind, text = describe_failure(recorded)
        failure = StepFailure(text, kind, non_retryable=is_final or None, exception=Raw(recorded))
    details = Raw(job.sent_details) if job.sent_details else ABSENT
    value = Raw(payload) if payload else NULL
    undecodable = isinstance(error, StepDeclined) or None
    return msgspec.json.encode(StepResult(value, failure, details, job.saw_stop, None, undecodable))


def raised(job: Job, error: BaseException, *, is_final: bool = False) -> bytes:
    """Return the outcome of a function that has raised an error. It may not count (DR-11)."""
    job.saw_stop |= job.is_closing and may_be_incidental(error)
    return outcome_of(job, error=error, is_final=is_final)


def returned(job: Job, payload: bytes) -> bytes:
    """Return the outcome of a function that has returned. Raises `PayloadTooLarge`."""
    if job.encrypt and job.uses_http and len(payload) > ENCRYPTED_RESULT_BYTES_MAX:
        where = f"the encrypted result of step '{job.name}'"
        raise too_large(len(payload), ENCRYPTED_RESULT_BYTES_MAX, where)
    return outcome_of(job, payload)


def with_items(job: Job, outcome: bytes) -> bytes:
    """Complete the outcome of a function that has written items, once those are decided."""
    items = job.items
    if items.error is not None:
        job.saw_stop = False
        outcome = outcome_of(job, error=items.error)
    result = msgspec.json.decode(outcome, type=StepResult)
    if job.sent_details:
        result = replace(result, details=Raw(job.sent_details))
    is_partial = result.partial or items.is_refused
    return msgspec.json.encode(replace(result, partial=is_partial, written=items.written))


def unrecorded(job: Job, error: Exception) -> bytes:
    """Return the outcome of a function whose result cannot be recorded."""
    add_note(error, "its effects happened, so it is not run again")
    return outcome_of(job, error=mark_unstorable(error, job.name).with_traceback(None))
