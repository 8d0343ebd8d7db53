"""The shared parameters, bodies and responses of the API. Docstrings go into its document."""

from datetime import datetime
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from fusee.base.limits import ORDINAL_MAX, PAGE_RUNS_MAX, PRIORITY_MAX, REASON_CHARS_MAX
from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.describe import RunStatus
from fusee.engine.reports.list_types import PAGE_RUNS
from fusee.web.api.failures import RaisedError

Duration = Annotated[str | float, Meta(description='Seconds, or a text such as "10m".')]
Ordinal = Annotated[
    int,
    Meta(ge=1, le=ORDINAL_MAX, description="The run's number within its ID. Default: the newest."),
]
Wait = Annotated[str, Meta(description='How long to wait, such as "10s". At most five minutes.')]
Reason = Annotated[str, Meta(max_length=REASON_CHARS_MAX, description="It is recorded or logged.")]


class Input(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a client sends. A misspelt field is an error."""


class QueueFields(Input, frozen=True, kw_only=True):
    """How a new run waits in a queue."""

    queue: Annotated[str, Meta(description="Default: the queue of the workflow.")] | None = None
    queue_key: Annotated[str | int, Meta(description="Such as a customer.")] | None = None
    priority: Annotated[int, Meta(ge=-PRIORITY_MAX, le=PRIORITY_MAX)] | None = None
    queue_timeout: Duration | None = None


class NoParameters(Input, frozen=True):
    """A route takes no query parameters."""


class RunParameters(Input, frozen=True):
    """Selects one of the runs of an ID."""

    run: Ordinal | None = None


class WaitParameters(Input, frozen=True):
    """Selects a run, and limits how long the server waits for it."""

    run: Ordinal | None = None
    wait: Wait = "30s"


MatchText = Annotated[
    str, Meta(description="Search attributes that the runs must have, as a JSON object.")
]


class ListParameters(Input, frozen=True):
    """Selects a page of runs."""

    query: Annotated[str, Meta(description="A filter, such as status = 'running'.")] = ""
    limit: Annotated[int, Meta(ge=1, le=PAGE_RUNS_MAX)] = PAGE_RUNS
    cursor: Annotated[str, Meta(description="The cursor of the previous page.")] | None = None
    match: MatchText | None = None


class ReasonBody(Input, frozen=True):
    """Why an operator acts."""

    reason: Reason = ""


class FailureBody(Input, frozen=True):
    """The error with which an awaited completion fails."""

    message: str


class ErrorDetail(msgspec.Struct, frozen=True):
    """An error. `type` is the name of its Python class."""

    type: str
    message: str


class ErrorResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """The body of every response with a status of 400 or above.

    `cause` is the error of a handler or a validator that is not written in Python.
    """

    error: ErrorDetail
    cause: RaisedError | None = None


class ResultResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """The status of a run, and its result or error once it has ended."""

    status: RunStatus
    result: Any
    error: ErrorDetail | None
    failure: RaisedError | None = None


class RunSummary(msgspec.Struct, frozen=True):
    """One run in a list. `attributes` are its search attributes.

    `state` says what an open run is doing. `step`, `attempt` and `error` describe the step that it
    retries, or why it has failed.
    """

    id: str
    ordinal: int
    workflow: str
    version: str
    status: RunStatus
    held: str | None
    started_at: datetime
    closed_at: datetime | None
    attributes: dict[str, Any]
    state: OpenState | None
    step: str | None
    attempt: int | None
    error: str | None
    error_type: str | None
    has_later_run: bool
    build: str | None = None


class ListResponse(msgspec.Struct, frozen=True):
    """One page of runs. `cursor` requests the next page, and is null on the last one."""

    runs: list[RunSummary]
    cursor: str | None


class SignalResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """A signal is durable. With `input_differs` it is another one, which used the key first."""

    input_differs: bool
    warning: Annotated[str, Meta(description="Why the run has left it unread.")] | None = None


UpdateDiffers = Annotated[
    bool,
    Meta(description="Another update used this key first, and the answer is about that one."),
]


class ValueResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a query or update handler has returned."""

    result: Any
    input_differs: UpdateDiffers = False


class EmptyResponse(msgspec.Struct, frozen=True):
    """The request is durable."""
