"""The messages that the program sends."""

from typing import Any

import msgspec
from msgspec import Raw

from fusee.host.messages.commands import AnyCommand
from fusee.host.messages.terms import (
    NO_VALUE,
    Duration,
    Effect,
    Error,
    LimitFields,
    QueueFields,
    WorkflowFields,
)


class Message(msgspec.Struct, tag_field="type"):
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
    effect: Effect | None = None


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
