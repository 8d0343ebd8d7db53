"""The commands with which the program answers a turn."""

from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta, Raw

from fusee.base.diagnostics.entry import Code
from fusee.engine.steps.step_options import OnCancel
from fusee.host.messages.terms import (
    NO_VALUE,
    ChildFields,
    Duration,
    Error,
    LimitFields,
    RetryFields,
    Time,
    checked_later,
)

_Retry = Annotated[Any, checked_later(RetryFields | None)]


class Command(msgspec.Struct, tag_field="type", kw_only=True, gc=False):
    """Something that the code has done in a turn."""

    site: str = ""


class Operation(Command, kw_only=True):
    """A command that gets a result. Its options are checked when it is applied."""

    id: int


class Step(Operation, tag="step"):
    """Calls a step."""

    name: str
    input: Raw = NO_VALUE
    retry: _Retry = None
    timeout: Duration | None = None
    heartbeat: Duration | None = None
    limits: Annotated[Any, checked_later(list[LimitFields] | None)] = None
    read_only: bool | None = None
    on_cancel: Annotated[Any, checked_later(OnCancel | None)] = None
    pool: str | None = None
    readable: bool = False
    """The program has made sure that the engine can read `input`, so the host does not check it."""
    passes_result: bool = False
    """With the feature `kept_values`, in an early turn: the input is the value of that turn."""
    unchecked: bool = False
    """The step's own schema refuses the input."""
    pool_timeout: Duration | None = None
    """With the feature `serve`: how long an attempt may wait for a step worker of `pool`."""
    at_most_once: bool | None = None
    """With the feature `at_most_once`: no attempt is called twice."""


class Sleep(Operation, tag="sleep"):
    """Sleeps for a duration, or until a time."""

    name: str = ""
    duration: Duration = 0
    until: int | None = None
    after_signals: int = 0
    """Makes it a catch-up: it ends once the signals up to this number have reached their waits."""


class Wait(Operation, tag="wait"):
    """Waits for a signal."""

    name: str
    timeout: Duration | None = None
    schema: int | None = None


class AwaitCompletion(Operation, tag="completion"):
    """Hands out a token, and waits for its value."""

    name: str
    timeout: Duration | None = None
    heartbeat: Duration | None = None
    retry: _Retry = None


class StartChild(Operation, tag="child"):
    """Starts a child, or finds one."""

    workflow: str
    workflow_id: str
    input: Raw = NO_VALUE
    options: Annotated[Any, checked_later(ChildFields | None)] = None
    existing: bool = False
    version: str | None = None
    """That of the definition which the code has passed, unlike the option."""
    unchecked: bool = False
    """The code has passed another definition than one of `open`, whose schema may differ."""


class ChildStarted(Operation, tag="child_started"):
    """Waits for the start of a child."""

    child: int


class Send(Operation, tag="send"):
    """Sends a signal to a child or to another run."""

    name: str
    value: Raw = NO_VALUE
    workflow_id: str = ""
    child: int | None = None


class CancelRun(Operation, tag="cancel_run"):
    """Asks another run to cancel."""

    workflow_id: str
    reason: str = ""


class AwaitOutcome(Operation, tag="outcome"):
    """With the feature `outcomes`: waits until a cancelled operation has really ended."""

    operation: int


class Cancel(Command, tag="cancel"):
    """Cancels an operation."""

    id: int
    reason: str | None = None


class Now(Command, tag="now"):
    """Records a time."""

    value: Time


class Random(Command, tag="random"):
    """Records a random number."""

    value: Annotated[float, Meta(ge=0, lt=1)]


class Uuid(Command, tag="uuid"):
    """Records a UUID."""

    value: str


class MapLimit(Command, tag="map_limit"):
    """Records how many items of a map may be in progress from now on."""

    key: Annotated[str, Meta(max_length=64)]
    size: Annotated[int, Meta(ge=1, le=1 << 32)]


class ErrorClasses(Command, tag="error_classes"):
    """Says as which of its own classes the program restores the error of this turn's result."""

    restored: Annotated[list[str], Meta(max_length=100)] = []
    late: Annotated[list[str], Meta(max_length=100)] = []
    """Those of the names that were registered only after the program opened the engine."""


class Patched(Command, tag="patched"):
    """Records the answer about a patch."""

    name: str
    value: bool
    retired: bool = False


class SetSearch(Command, tag="search"):
    """Changes search attributes."""

    attributes: dict[str, Any]


class WriteItem(Command, tag="write"):
    """Writes to a stream."""

    stream: str
    value: Raw = NO_VALUE


class SetStatus(Command, tag="status"):
    """Sets the status text."""

    text: str


class Log(Command, tag="log"):
    """Logs a line."""

    text: str
    level: Literal["debug", "info", "warning", "error"] = "info"


class Diagnose(Command, tag="diagnostic"):
    """Reports a diagnostic about the run's code. If it is an error, the host holds the run."""

    code: Code
    text: str
    subject: str = ""
    """What tells its occurrences apart, such as a place in the code or a signal's name."""
    strict: bool = False
    """The SDK has proof of a wrong result, so this occurrence is an error by default."""


class OnSignal(Command, tag="on_signal"):
    """Registers the handler of a signal."""

    name: str
    schema: int | None = None


class OnQuery(Command, tag="on_query"):
    """Registers the handler of a query."""

    name: str


class OnUpdate(Command, tag="on_update"):
    """Registers the handler of an update."""

    name: str
    validates: bool = False


class DeferUpdates(Command, tag="defer_updates"):
    """Leaves further updates to the next run."""


class Unread(Command, tag="unread"):
    """Leaves a signal to the next run, because the code has not got it."""

    number: int


class Handled(Command, tag="handled"):
    """The end of a handler."""

    handler: int
    value: Raw = NO_VALUE
    error: Error | None = None
    cancelled: bool = False


class Answer(Command, tag="answer"):
    """The result of a query, a validator or a check."""

    value: Raw = NO_VALUE
    error: Error | None = None


class Return(Command, tag="return"):
    """The workflow has returned."""

    value: Raw = NO_VALUE


class Fail(Command, tag="fail"):
    """The workflow has raised."""

    error: Error
    hold: bool = False


class Cancelled(Command, tag="cancelled"):
    """The workflow has ended with the error of its cancellation."""


class Continue(Command, tag="continue"):
    """The workflow continues as a new run."""

    input: Raw = NO_VALUE
    version: str | None = None


End = Return | Fail | Cancelled | Continue
AnyCommand = (
    (Step | Sleep | Wait | AwaitCompletion | StartChild | ChildStarted | Send | CancelRun)
    | (Cancel | Now | Random | Uuid | Patched | SetSearch | WriteItem | SetStatus | Log | Diagnose)
    | (OnSignal | OnQuery | OnUpdate | DeferUpdates | Unread | Handled | Answer | End)
    | (MapLimit | ErrorClasses | AwaitOutcome)
)
