"""The JSON documents between a run's owner and a step worker (docs/contribute/step-protocol.md).

They hold all user data of a remote step. With payload encryption each is encrypted as a whole, so
the broker and a server see only ciphertext (RP-7).
"""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Raw

from fusee.base.durations import LATEST_US, seconds
from fusee.base.errors import DecodeError, RetryAfter, StepFailed
from fusee.base.limits import ITEM_BYTES_MAX
from fusee.base.names import check_name
from fusee.record.encryption.cipher import VERSION, BadCiphertext, Cipher, decrypt
from fusee.values.codec.payload import too_large
from fusee.values.failure.encode import decode_failure
from fusee.values.failure.exact_fields import keep_fields_of_traceback
from fusee.values.failure.recorded import TRACEBACK_MARK

Kind = Literal["call", "details", "items", "outcome"]
NULL = Raw(b"null")
ABSENT = Raw()
GIVEN_BACK = b'{"partial":true}'
"""The outcome of an attempt that a step worker has not begun. It needs no encryption (RP-7)."""


class StepCall(msgspec.Struct, omit_defaults=True):
    """One attempt of a step. It has either `arguments` or `input`."""

    pool: str
    step: str
    key: str
    """The idempotency key, which all attempts of the step share."""
    attempt: int
    arguments: Raw = ABSENT
    """For `@step(pool=...)`: an object with the arguments by name."""
    input: Raw = ABSENT
    """For `remote_step`: its one value."""
    details: Raw = ABSENT
    """The last recorded heartbeat details of earlier calls."""
    timeout: float | None = None
    heartbeat: float | None = None
    trace: dict[str, str] = {}
    headers: dict[str, str] = {}
    """The headers of the step's run."""
    hosted: bool = False
    """Whether the workflow is in the program of a host, which may know the tags of an SDK."""
    may_hold: bool = False
    """Always set. A step worker of the previous release sends `undecodable` only if it is."""
    workflow: str = ""
    """The name of the workflow that has called the step."""


class StepFailure(msgspec.Struct, omit_defaults=True, forbid_unknown_fields=True):
    """The error of an attempt. Many languages write null for a field that is not set."""

    message: str
    type: str | None = None
    traceback: str | None = None
    non_retryable: bool | None = None
    retry_after: Annotated[float, Meta(ge=0, le=LATEST_US / 1e6)] | str | None = None
    cause: StepFailure | None = None
    exception: Raw = ABSENT
    """From a step worker in Python: the exception as Fusee records it."""

    def __post_init__(self) -> None:
        if isinstance(self.retry_after, str):
            self.retry_after = seconds(self.retry_after)

    def error(self) -> Exception:
        """Return the exception that the workflow gets. Raises `DecodeError`."""
        if recorded := payload_in(self.exception):
            return decode_failure(recorded)
        error = StepFailed(self.message, self.type or "Error")
        if self.traceback:
            error.add_note(TRACEBACK_MARK + self.traceback)
            keep_fields_of_traceback(error, self.traceback)
        if self.cause is not None:
            error.__cause__ = self.cause.error()
        return error


def delayed(error: Exception, delay: float | str, message: str) -> RetryAfter:
    """Return the error of an attempt in another language that has set its next delay."""
    retry = RetryAfter(delay, message)
    retry.__cause__ = error
    if isinstance(error, StepFailed) and error.type == RetryAfter.__name__:
        retry.__cause__ = error.__cause__  # It is the same error, so record only one.
        for note in getattr(error, "__notes__", ()):
            retry.add_note(note)
    return retry


class StepResult(msgspec.Struct, omit_defaults=True, forbid_unknown_fields=True):
    """How an attempt has ended: with `failure` if that is set, and else with `value`."""

    value: Raw = ABSENT
    failure: StepFailure | None = None
    details: Raw = ABSENT
    partial: bool | None = None
    """The function may have stopped early, because it was asked to or its process is closing."""
    written: Annotated[int, Meta(ge=0)] | None = None
    """How many items the function has written. The outcome counts only if the run has them."""
    undecodable: bool | None = None
    """The function was not called, and the `failure` says why this step worker cannot (RP-21)."""

    def __post_init__(self) -> None:
        if self.failure is not None and payload_in(self.value):
            raise ValueError("an outcome has a value or a failure, not both")


class StepItem(msgspec.Struct, forbid_unknown_fields=True):
    """One item of a stream."""

    stream: str
    value: Raw


class StepWrite(msgspec.Struct, forbid_unknown_fields=True):
    """Items that a function has written, after `first` others in the same call."""

    first: Annotated[int, Meta(ge=0)]
    items: list[StepItem]


def read_write(document: bytes) -> tuple[int, list[tuple[str, bytes]]]:
    """Return `first` and the items of a `StepWrite`. Raises `DecodeError` or `PayloadTooLarge`."""
    try:
        write = msgspec.json.decode(document, type=StepWrite)
        items = [(check_name(i.stream, "stream name"), payload_in(i.value)) for i in write.items]
    except (ValueError, RecursionError) as error:
        raise DecodeError(f"the step worker has sent invalid items: {error}") from None
    for name, payload in items:
        if len(payload) > ITEM_BYTES_MAX:
            raise too_large(len(payload), ITEM_BYTES_MAX, f"item of stream '{name}'")
    return write.first, items


def payload_in(field: Raw) -> bytes:
    """Return the payload of a field's value. That of None is empty."""
    return b"" if field == NULL else bytes(field)


def is_encrypted(document: bytes) -> bool:
    """Return whether a document is ciphertext. No JSON begins with that byte."""
    return document.startswith(VERSION)


def encrypted(
    cipher: Cipher | None, kind: Kind, token: str, document: bytes, key_id: str | None = None
) -> bytes:
    """Encrypt a document so that it fits only this token. Without a cipher, return it as it is."""
    return document if cipher is None else cipher.encrypt(document, _context(kind, token), key_id)


def decrypted(cipher: Cipher | None, kind: Kind, token: str, document: bytes) -> bytes:
    """Return the JSON of a document. Raises `KeyMissing` or `DecodeError`."""
    if not is_encrypted(document):
        return document
    try:
        return decrypt(cipher, document, _context(kind, token))
    except BadCiphertext as error:
        raise DecodeError(f"the {kind} of a remote step cannot be decrypted: {error}") from None


def _context(kind: Kind, token: str) -> bytes:
    return f"fusee step {kind} {token}".encode()
