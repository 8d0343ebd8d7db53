"""Convert the program's values, errors and options to Python's, and back."""

from typing import Any

import msgspec
from msgspec import Raw

from fusee.base.errors import RetriesExhausted, StepFailed
from fusee.base.limits import ERROR_CHAIN_MAX
from fusee.host.messages.terms import NO_VALUE, Error, LimitFields, QueueFields, RetryFields
from fusee.sdk.limits import Limit, RateLimit
from fusee.sdk.ops.search import SearchChange, SearchKey
from fusee.sdk.queues import Queue
from fusee.sdk.retry import Retry
from fusee.values.failure.exact_fields import (
    DATA_MARK,
    keep_fields,
    stack_and_data,
    with_exact_fields,
)
from fusee.values.failure.recorded import STACK_MARK, text_of
from fusee.web.api.search_values import Search, changes_of


class _Absent:
    """The input of a call without an argument. It cannot be stored, so no default is recorded."""

    def __repr__(self) -> str:
        return "..."


ABSENT: Any = _Absent()


def arguments_of(value: Raw) -> tuple[Raw, ...]:
    """Return the arguments for an input, which may be absent."""
    return (value,) if value else ()


def raw_of(value: Any) -> Raw:
    """Return a value of the program's, or one of the engine's own, as the program gets it."""
    return value if type(value) is Raw else Raw(msgspec.json.encode(value))


def exception_of(error: Error, depth: int = 1) -> StepFailed:
    """Return the exception that is recorded for an error. It is that of a remote step."""
    exception = StepFailed(error.message, error.type)
    # Unlike attributes, notes reach the command, the UI and the HTTP API.
    if error.stack:
        exception.add_note(STACK_MARK + error.stack)
    if error.data:
        fields = bytes(error.data).decode(errors="replace")
        exception.add_note(DATA_MARK + fields)
        keep_fields(exception, fields, is_exact=error.exact)
    if error.cause is not None and depth < ERROR_CHAIN_MAX:
        exception.__cause__ = exception_of(error.cause, depth + 1)
    return exception


def error_of(exception: BaseException, depth: int = 1) -> Error:
    """Return an exception as the program gets it."""
    is_foreign = isinstance(exception, StepFailed) and exception.type
    kind: str = vars(exception)["type"] if is_foreign else type(exception).__name__
    notes = with_exact_fields(getattr(exception, "__notes__", ()), vars(exception))
    stack, data = stack_and_data(notes)
    error = Error(kind.rpartition(":")[2], text_of(exception), stack, data or NO_VALUE)
    if isinstance(exception, RetriesExhausted):
        error.data = raw_of({"attempts": exception.attempts})
    if exception.__cause__ is not None and depth < ERROR_CHAIN_MAX:
        error.cause = error_of(exception.__cause__, depth + 1)
    return error


def retry_of(given: object) -> Retry | None:
    """Return a retry policy. The program itself decides which of its errors end the retries."""
    if given is None:
        return None
    try:
        fields = msgspec.structs.asdict(msgspec.convert(given, RetryFields))
    except msgspec.ValidationError as error:
        names = ", ".join(RetryFields.__struct_fields__)
        raise type(error)(f"retry must be an object with some of {names}: {error}") from None
    return Retry(**fields, when=lambda error: not getattr(error, "non_retryable", False))


def limit_of(fields: LimitFields) -> Limit | RateLimit:
    """Return a limit. Raises `ValueError`."""
    limit = (
        Limit(fields.name, fields.size)
        if fields.per is None
        else RateLimit(fields.name, fields.size, fields.per, burst=fields.burst)
    )
    return limit if fields.key is None else limit.key(fields.key)


def queue_of(fields: QueueFields) -> Queue:
    """Return a queue. Raises `ValueError`."""
    return Queue(**msgspec.structs.asdict(fields))


def search_changes(attributes: dict[str, Any]) -> list[SearchChange]:
    """Return the changes for attributes as the HTTP API takes them. None removes one."""
    changes: list[SearchChange] = []
    for name, value in attributes.items():
        if value is None:
            changes.append(SearchKey[str](name).unset())
            continue
        try:
            attribute = msgspec.convert({name: value}, Search)
        except msgspec.ValidationError as error:
            kinds = "a string, a number, a boolean, a time or a list of strings"
            raise type(error)(f"the search attribute {name!r} must be {kinds}") from None
        changes += changes_of(attribute)
    return changes
