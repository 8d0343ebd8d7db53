"""The messages that the host sends. It leaves out each field that has its default."""

from typing import Literal

import msgspec
from msgspec import Raw

from fusee.host.messages.events import AnyEvent, Result
from fusee.host.messages.terms import NO_VALUE, Error, Time


class Message(msgspec.Struct, tag_field="type", omit_defaults=True, gc=False):
    """One line from the host."""


class Hello(Message, tag="hello"):
    """The host's first message."""

    protocol: int
    version: str
    """Fusee's."""
    features: list[str] = []
    """The additions to this version of the protocol, among which `open` chooses."""


class Opened(Message, tag="opened"):
    """The engine is open."""

    actions: dict[str, str] = {}
    """The setting `diagnostics`, for the warnings that the program must log without the host."""


class Closed(Message, tag="closed"):
    """The engine is closed, and the host exits."""


class Fatal(Message, tag="fatal"):
    """The host cannot go on, and exits."""

    error: Error


class Replayed(Message, tag="replayed"):
    """The report of a replay of exported runs."""

    same: int
    without_code: list[str]
    different: dict[str, str]
    changed_inputs: dict[str, str]


class Turn(Message, tag="turn"):
    """Gives a run's code an event. The program answers with `commands`."""

    run: int
    event: AnyEvent
    now: Time | None = None
    """The time on the run's clock. Only a `check` has none."""
    replaying: bool = False
    patches: list[str] | None = None
    """The patches that apply in this turn. Without the field, all do."""
    should_continue: bool = False
    omit_sites: bool = False
    """The steps of this replay need no `site`. If the host needs one, it replays the run again."""
    needs_sites: bool = False
    """Each command of this live turn needs a `site`, because it may continue a changed loop."""
    next: list[Result] = []
    """With the feature `batches`: the events of further turns, which have the same fields."""


class Evict(Message, tag="evict"):
    """Has the program drop the code of a run."""

    run: int


class Attempt(Message, tag="attempt"):
    """Has the program call the function of a step. The program answers with `finish`."""

    token: int
    run: int
    id: int
    """That of the operation."""
    name: str
    key: str
    attempt: int
    input: Raw = NO_VALUE
    details: Raw = NO_VALUE
    """Those of the last heartbeat of an earlier attempt."""
    timeout: float | None = None
    """In seconds."""
    headers: dict[str, str] = {}
    trace: dict[str, str] = {}
    until: float | None = None
    """The end of the engine's right to act, in milliseconds on the program's clock."""
    early: Time | None = None
    """The time of the attempt's start, if the program may take the turn of its result early."""
    pool: str = ""
    """The pool of a remote step. Outside a simulation, `run` and `id` are then 0."""
    kept: bool = False
    """With the feature `kept_values`: `input` is left out, because it is that of the command."""
    hosted: bool = False
    """With the feature `serve`, if `run` is 0: the step's workflow is not in Python."""
    workflow: str = ""
    """If `run` is 0: the name of the step's workflow."""


class Stop(Message, tag="stop"):
    """Asks the function of an attempt to stop."""

    token: int
    reason: Literal["cancelled", "timeout", "shutdown"] = "cancelled"


class Closing(Message, tag="closing"):
    """Tells an attempt that the engine is closing or handing over, and waits for it."""

    token: int


class Written(Message, tag="written"):
    """Answers the oldest `write` of an attempt."""

    token: int
    error: Error | None = None


class Reply(Message, tag="reply"):
    """Answers a call."""

    id: int
    status: int
    body: Raw = NO_VALUE
    more: bool = False
    """The body is a stream of server-sent events, which follows in `chunk` messages."""


class Chunk(Message, tag="chunk"):
    """A part of the events that answer a call, or their end."""

    id: int
    text: str = ""
    done: bool = False


class StreamEntry(msgspec.Struct, omit_defaults=True):
    """An item of a stream, or a restart, which says that earlier items are void."""

    offset: int
    position: int
    """That of the step, or 0 for an item that workflow code has written."""
    attempt: int
    ordinal: int
    value: Raw = NO_VALUE
    restart: bool = False
    void_after: int = 0
    code_void_after: int | None = None


class Page(Message, tag="page"):
    """Answers a `read`. The next `read` passes on its `ordinal` and its `after`."""

    id: int
    entries: list[StreamEntry]
    ordinal: int
    after: int
    status: str = ""
    """That of the chain's last run, once it has ended and no entry follows."""


class Log(Message, tag="log"):
    """With the feature `diagnostics`: a warning or an error for the program's logger."""

    level: Literal["warning", "error"]
    text: str
    code: str = ""
    """That of its diagnostic, with which `text` also ends."""


class Idle(Message, tag="idle"):
    """A simulation wants to move its clock. The program answers with `waiting`."""


AnyMessage = (Hello | Opened | Closed | Fatal | Replayed | Turn | Evict) | (
    Attempt | Stop | Closing | Written | Reply | Chunk | Idle | Page | Log
)
