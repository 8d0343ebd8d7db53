"""The values, errors and options that several messages have. A value is `Raw` JSON."""

from typing import Annotated, Any, Literal

import msgspec
from msgspec import UNSET, Meta, Raw, UnsetType

from fusee.base.diagnostics.entry import Code
from fusee.base.durations import LATEST_US
from fusee.engine.command_types import OnConflict, Reuse
from fusee.engine.steps.step_options import OnCancel

PROTOCOL = 1
FEATURES = (
    "at_most_once",
    "batches",
    "busy_poll",
    "diagnostics",
    "input_checks",
    "kept_values",
    "loaded_max",
    "log_copies",
    "open_only",
    "outcomes",
    "own_search",
    "plain_values",
    "read",
    "run_calls",
    "serve",
    "simulation",
    "work",
    "zones",
)
"""The additions to this version that the host offers in `hello`."""
NO_VALUE = Raw()
"""The default of a value that is left out."""

Duration = str | float
Time = Annotated[int, Meta(ge=0, le=LATEST_US)]
Effect = Literal["none", "order", "value", "refusal"]
"""What a schema of the program has done with a value."""


def checked_later(kind: object) -> Meta:
    """Declare the type of an option that the host reads as `Any`, and checks when it uses it.

    Such an option comes from the user's code. A mistake must fail its operation, and not the host.
    """
    return Meta(extra={"type": kind})


class Error(msgspec.Struct, omit_defaults=True):
    """An error, in either direction."""

    # With a factory, the host does not leave these two out.
    type: str = msgspec.field(default_factory=lambda: "Error")
    message: str = msgspec.field(default_factory=str)
    stack: str | None = None
    data: Raw = NO_VALUE
    cause: Error | None = None
    exact: bool = False
    """From the program: `data` is the application's own, so workflow code gets it without masks."""


class DefinitionDiagnostic(msgspec.Struct):
    """A diagnostic about a definition or an option, which the program has found before `open`."""

    code: Code
    text: str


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


class PoolStepFields(Fields):
    """A step that a step worker has."""

    pool: str
    name: str


class WorkFields(Fields):
    """The options of `fusee work`."""

    urls: list[str]
    steps: list[PoolStepFields]
    slots: int = 1
    token: str = ""
    ca_file: str | None = None
    cert_file: str | None = None
    key_file: str | None = None
    kill_after: Duration | None = None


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
