"""The messages that the program sends."""

from typing import Annotated, Any

import msgspec
from msgspec import Meta, Raw

from fusee.base.diagnostics.entry import Code
from fusee.host.messages.commands import AnyCommand
from fusee.host.messages.schemas import CallSchemas
from fusee.host.messages.simulation import Seed, SimulationFields
from fusee.host.messages.terms import (
    NO_VALUE,
    DefinitionDiagnostic,
    Duration,
    Effect,
    Error,
    LimitFields,
    QueueFields,
    WorkFields,
    WorkflowFields,
)


class Message(msgspec.Struct, tag_field="type", gc=False):
    """One line from the program."""


class Open(Message, tag="open"):
    """The program's first message."""

    protocol: int
    clock: float
    features: list[str] = []
    """Those of `hello` that the program uses."""
    dir: str | None = None
    config: str | None = None
    settings: dict[str, Any] = {}
    workflows: list[WorkflowFields] | None = None
    checked: list[int] = []
    limits: list[LimitFields] = []
    queues: list[QueueFields] = []
    loaded_max: Annotated[int, Meta(ge=1)] | None = None
    """With more runs loaded than this, the host parks those that only wait."""
    schemas: list[CallSchemas] = []
    """They describe the workflows and messages, and check nothing."""
    work: WorkFields | None = None
    """With this, the host opens no engine, and is a step worker."""
    diagnostics: list[DefinitionDiagnostic] = []
    """If one of them is an error, the host refuses to open."""
    program: list[str] = []
    """The paths of the program's own code, whose digest is the default of the setting `build`."""
    step_threads: bool = False
    """No step runs on the thread that answers turns, so a silent program is not in a step."""
    skip_time: bool = False
    replay: str | None = None
    simulation: SimulationFields | None = None
    """Runs the engine on a simulated machine."""


class Close(Message, tag="close"):
    """Closes the engine."""

    drain: Duration | None = None


class Commands(Message, tag="commands"):
    """The answer to a turn."""

    run: int
    commands: list[AnyCommand] = []
    early: bool = False
    hold: str = ""
    slow: bool = False
    """The `hold` is for a turn that has passed the SDK's time limit, so the host tries it again."""
    effect: Effect | None = None
    more: bool = False
    """The program takes the next event of the turn's `next`, and answers that next."""
    awaited: bool = False
    """The event is the error of an operation that the code has awaited, or passed to a race."""


class Stray(Message, tag="stray"):
    """The code of a run has called its context outside a turn."""

    run: int
    site: str = ""


class Diagnostic(Message, tag="diagnostic"):
    """Reports a diagnostic outside a turn."""

    code: Code
    text: str
    subject: str = ""
    token: int | None = None
    """The attempt that it concerns. If it is an error, the host holds that attempt's run."""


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
    unstorable: bool = False
    undecodable: bool = False
    """The function was not called, because the program cannot decode its input."""
    readable: bool = False
    """The program has made sure that the engine can read `value`, so the host does not check it."""


class Call(Message, tag="call"):
    """A request to the HTTP API."""

    id: int
    method: str
    path: str
    headers: dict[str, str] = {}
    body: Raw = NO_VALUE


class Start(Message, tag="start"):
    """Starts a run without options. The `reply` is that of `POST /runs`."""

    id: int
    workflow: str
    workflow_id: str
    version: str | None = None
    input: Raw = NO_VALUE
    key: str | None = None
    """The idempotency key."""
    trace: dict[str, str] = {}
    """The caller's trace context, as HTTP headers."""
    fits: bool = False
    """Each version of the workflow in this program would answer a `check` with this very input."""


class AwaitResult(Message, tag="result"):
    """Waits for the end of a run. The `reply` is that of `GET /runs/{id}/result`."""

    id: int
    workflow_id: str
    ordinal: int | None = None


class Read(Message, tag="read"):
    """Waits for the next entries of a stream. It gets a `page`, or a `reply` with an error."""

    id: int
    workflow_id: str
    stream: str
    ordinal: int | None = None
    after: int = 0
    all_restarts: bool = False


class Serve(Message, tag="serve"):
    """With the feature `serve`: from now on, the program runs these steps for these pools."""

    id: int
    pools: list[str]
    steps: list[str]
    slots: int = 1


class Abort(Message, tag="abort"):
    """Ends a call."""

    id: int


class Skip(Message, tag="skip"):
    """Moves the clock of a test."""

    id: int
    duration: Duration
    token: int | None = None
    """In a simulation: the attempt whose function waits for this duration."""


class Waiting(Message, tag="waiting"):
    """Answers `idle`, once the test does nothing but wait for its calls."""


class Crash(Message, tag="crash"):
    """Kills the process of a simulation."""

    id: int


class Report(Message, tag="report"):
    """Asks for the `SimulationReport`."""

    id: int
    replays: Annotated[int, Meta(ge=0, le=1_000)] = 0
    """How often the host first replays each run."""


class Reseed(Message, tag="reseed"):
    """Replaces a simulation by an empty one with another seed."""

    id: int
    seed: Seed


AnyMessage = (Open | Close | Commands | Stray | Diagnostic | Heartbeat | Write | Finish) | (
    Call | Start | AwaitResult | Read | Serve | Abort | Skip | Waiting | Crash | Report | Reseed
)
