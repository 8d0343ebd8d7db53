"""The events of turns. The host leaves out each field that has its default."""

from typing import Any

import msgspec
from msgspec import Raw

from fusee.host.messages.terms import NO_VALUE, Effect, Error, Time


class Recorded(msgspec.Struct, omit_defaults=True):
    """The values that a run has drawn, each kind in the order of its calls."""

    now: list[Time] = []
    random: list[float] = []
    uuid: list[str] = []
    map_limits: dict[str, int] = {}
    """The `size` of each command `map_limit`, by its `key`."""
    search: list[dict[str, Any]] = []
    """The `attributes` of each command `search`."""


class ScheduledStart(msgspec.Struct, omit_defaults=True):
    """The facts about a run that a schedule has started."""

    name: str
    """The schedule's name."""
    scheduled_at: Time
    """The time that the run is for, without jitter. A late run or a backfill begins after it."""
    offset: int
    """The offset of the calendar's zone from UTC at that time, in seconds."""
    is_manual: bool = False
    """Whether a trigger has started the run."""


class Event(msgspec.Struct, tag_field="type", omit_defaults=True):
    """What the host gives a run's code in a turn."""


class Delivery(Event, kw_only=True):
    """An event whose value a schema of the program may read."""

    effect: Effect | None = None
    """On replay, what the schema did with the value when the run first got it."""


class Begin(Delivery, tag="begin"):
    """Calls the workflow."""

    id: str
    ordinal: int
    workflow: str
    version: str
    format_level: int
    headers: dict[str, str]
    recorded: Recorded
    began_at: Time = 0
    """The time of the run's first turn, which is the same in each replay."""
    input: Raw = NO_VALUE
    schedule: ScheduledStart | None = None
    search: dict[str, Any] = {}
    """The search attributes with which the run has started."""


class Result(Delivery, tag="result"):
    """Settles an operation."""

    id: int
    value: Raw = NO_VALUE
    error: Error | None = None
    timed_out: bool = False
    """The timeout of a `wait` has passed."""
    number: int | None = None
    """The number of the signal that a `wait` has got, for the command `unread`."""
    signals: int = 0
    """How many signals had arrived before this outcome of a `sleep`, a `wait` or a `child`."""
    asks_classes: bool = False
    """The program should begin its answer with the command `error_classes`."""


class HandlerCall(Delivery):
    """Calls a handler, which ends with the command `handled`."""

    name: str
    value: Raw
    handler: int


class Signal(HandlerCall, tag="signal"):
    """Calls the handler of a signal."""

    number: int
    """The number of the signal, for the command `unread`."""


class Update(HandlerCall, tag="update"):
    """Calls the handler of an update."""


class CancelWorkflow(Event, tag="cancel"):
    """Cancels the workflow."""

    reason: str


class CancelHandler(Event, tag="cancel_handler"):
    """Cancels a running handler, because the workflow has failed or was cancelled."""

    handler: int
    reason: str


class Query(Event, tag="query"):
    """Calls the handler of a query."""

    name: str
    value: Raw


class Validate(Event, tag="validate"):
    """Calls the validator of an update."""

    name: str
    value: Raw


class Check(Event, tag="check"):
    """Asks whether a value fits the schema of a workflow or, in a run, of a signal or a step."""

    schema: int
    value: Raw = NO_VALUE
    passed_over: bool = False
    """An SDK of 0.4.0 may have left this signal unread, so its rule for unknown keys applies."""
    step: int = 0
    """With the feature `input_checks`: the pending step whose function would get the value."""


AnyEvent = (
    Begin | Result | Signal | Update | CancelWorkflow | CancelHandler | Query | Validate | Check
)
