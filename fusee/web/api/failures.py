"""A failure in the form from which an SDK rebuilds the error that code has raised."""

from typing import Any

import msgspec

from fusee.values.failure.exact_fields import stack_and_data
from fusee.values.failure.recorded import FailureInfo, FrameInfo
from fusee.values.failure.report import FailureReader


class RaisedError(msgspec.Struct, frozen=True):
    """A recorded error. It has the fields of `FailureInfo`, and two more.

    `stack` and `data` are the stack and the fields of an error that a host's program has raised,
    and otherwise null. `notes` has them too, as texts.
    """

    type: str
    message: str
    module: str = ""
    frames: list[FrameInfo] = []
    notes: list[str] = []
    cause: RaisedError | None = None
    context: RaisedError | None = None
    members: list[RaisedError] = []
    is_shortened: bool = False
    stack: str | None = None
    data: Any = None


def raised_error_of(payload: bytes) -> RaisedError | None:
    """Return a recorded failure, or None if it is encrypted."""
    failure = FailureReader(is_for_code=True).read(payload)
    return None if failure is None else _with_fields(failure)


def _with_fields(failure: FailureInfo) -> RaisedError:
    fields = msgspec.structs.asdict(failure)
    fields["cause"] = failure.cause and _with_fields(failure.cause)
    fields["context"] = failure.context and _with_fields(failure.context)
    fields["members"] = [_with_fields(one) for one in failure.members]
    fields["stack"], fields["data"] = stack_and_data(failure.notes)
    return RaisedError(**fields)
