"""The messages that the program sends. A value stays `Raw` until its operation reads it."""

from typing import Annotated, Any, Literal

import msgspec
from msgspec import UNSET, Meta, Raw, UnsetType

from fusee.base.durations import LATEST_US
from fusee.engine.command_types import OnConflict, Reuse
from fusee.engine.step_task import OnCancel

PROTOCOL = 1
NO_VALUE = Raw()

Duration = str | float
Time = Annotated[int, Meta(ge=0, le=LATEST_US)]


class Error(msgspec.Struct, omit_defaults=True):
    """An error, in either direction."""

    type: str = "Error"
    message: str = ""
    stack: str | None = None
    data: Raw = NO_VALUE
    cause: "Error | None" = None


class Fields(msgspec.Struct, forbid_unknown_fields=True):
    """Options. A misspelled one must not silently take its default."""


class RetryFields(Fields):
    """The arguments of `fusee.Retry`."""

    attempts: int | None = 3
    initial: Duration = 1.0
    factor: float = 2.0
    max: Duration | None = None
    jitter: float = 0.1
    within: Duration | None = None


class LimitFields(Fields):
    """A `fusee.Limit`, or with `per` a `fusee.RateLimit`."""

    name: str
    size: int
    per: Duration | None = None
    burst: int = 1
    key: str | int | None = None


class QueueFields(Fields):
    """The arguments of `fusee.Queue`."""

    name: str
    concurrency: int | None = None
    concurrency_per_key: int | None = None
    rate: int | None = None
    per: Duration = "1s"
    burst: int = 1
    max_waiting: int | None = None


class WorkflowFields(Fields):
    """The arguments of `fusee.workflow`."""

    name: str
    version: str = "1"
    retention: Duration | UnsetType | None = UNSET
    queue: QueueFields | None = None


class ChildFields(Fields):
    """The arguments of `ctx.options` that concern a child."""

    version: str | None = None
    close_policy: Literal["terminate", "cancel", "abandon"] | None = None
    on_cancel: OnCancel | None = None
    on_conflict: OnConflict | None = None
    reuse: Reuse | None = None
    timeout: Duration | None = None
    delay: Duration | None = None
    memo: dict[str, Any] | None = None
    search: dict[str, Any] | None = None
    queue: str | None = None
    queue_key: str | int | None = None
    priority: int | None = None
    queue_timeout: Duration | None = None
    debounce: Duration | None = None
    debounce_max: Duration | None = None


# ---------------------------------------------------------------- commands


class Command(msgspec.Struct, tag_field="type", kw_only=True):
    """Something that the code has done in a turn."""

    site: str = ""


class Operation(Command, kw_only=True):
    """A command that gets a result. Its options are checked when it is applied."""

    id: int


class Step(Operation, tag="step"):
    """Calls a step."""

    name: str
    input: Raw = NO_VALUE
    retry: Any = None
    timeout: Duration | None = None
    heartbeat: Duration | None = None
    limits: Any = None
    read_only: bool | None = None
    on_cancel: Any = None
    pool: str | None = None


class Sleep(Operation, tag="sleep"):
    """Sleeps for a duration, or until a time."""

    name: str = ""
    duration: Duration = 0
    until: int | None = None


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
    retry: Any = None


class StartChild(Operation, tag="child"):
    """Starts a child, or finds one."""

    workflow: str
    workflow_id: str
    input: Raw = NO_VALUE
    options: Any = None
    existing: bool = False
    version: str | None = None
    """That of the definition which the code has passed, unlike the option."""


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
    | (Cancel | Now | Random | Uuid | Patched | SetSearch | WriteItem | SetStatus | Log)
    | (OnSignal | OnQuery | OnUpdate | DeferUpdates | Handled | Answer | End)
)


# ---------------------------------------------------------------- messages


class Message(msgspec.Struct, tag_field="type"):
    """One line from the program."""


class Open(Message, tag="open"):
    """The program's first message."""

    protocol: int
    clock: float
    dir: str | None = None
    config: str | None = None
    settings: dict[str, Any] = {}
    workflows: list[WorkflowFields] | None = None
    checked: list[int] = []
    limits: list[LimitFields] = []
    queues: list[QueueFields] = []
    skip_time: bool = False
    replay: str | None = None


class Close(Message, tag="close"):
    """Closes the engine."""

    drain: Duration | None = None


class Commands(Message, tag="commands"):
    """The answer to a turn."""

    run: int
    commands: list[AnyCommand] = []
    early: bool = False
    hold: str = ""
    effect: Literal["none", "order", "value", "refusal"] | None = None


class Stray(Message, tag="stray"):
    """The code of a run has called its context outside a turn."""

    run: int
    site: str = ""


class Heartbeat(Message, tag="heartbeat"):
    """An attempt is making progress."""

    token: int
    details: Raw = NO_VALUE


class Write(Message, tag="write"):
    """An attempt writes to a stream."""

    token: int
    stream: str
    value: Raw = NO_VALUE


class Finish(Message, tag="finish"):
    """The end of an attempt."""

    token: int
    value: Raw = NO_VALUE
    error: Error | None = None
    non_retryable: bool = False
    retry_after: Duration | None = None
    stopped: bool = False
    partial: bool = False
    expired: bool = False
    clock: float | None = None


class Call(Message, tag="call"):
    """A request to the HTTP API."""

    id: int
    method: str
    path: str
    headers: dict[str, str] = {}
    body: Raw = NO_VALUE


class Abort(Message, tag="abort"):
    """Ends a call."""

    id: int


class Skip(Message, tag="skip"):
    """Moves the clock of a test."""

    id: int
    duration: Duration


AnyMessage = Open | Close | Commands | Stray | Heartbeat | Write | Finish | Call | Abort | Skip
