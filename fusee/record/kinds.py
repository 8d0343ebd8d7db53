"""Journal records: what a run did, in the order in which its code saw it.

A record states a result, never a command to execute, because replicas may run different releases
(B-5). Records are read for years, so a tag is never reused, fields are only appended, and each
appended field has a default that means "written before this field existed". Times are microseconds
of group time since 1970. `values.codec` encodes payloads, and `values.failure` failures.

An operation has up to three records: `Scheduled` (the call), `Completed` (its outcome) and
`Delivered` (the code received it). If the turn that records the outcome also delivers it, there is
only a `Completed` record with `delivered` set. The rules are in docs/internals/journal.md.
"""

import uuid
from collections.abc import Iterable
from enum import IntEnum
from functools import reduce
from typing import Annotated, Any, ClassVar, Literal, get_args

import msgspec

from fusee.base.clock_corrections import ClockCorrections
from fusee.base.durations import LATEST_US, instant
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.limits import LIMIT_SIZE_MAX, NAME_BYTES_MAX, PRIORITY_MAX, QUEUE_KEY_SPACE
from fusee.base.run_rules import RULES, RunRules
from fusee.record.attributes import Attributes, Changes, size_bytes_of


class OpKind(IntEnum):
    """The kind of an operation. Each has an entry in `OP_TRAITS` and in `engine.ops.HANDLERS`."""

    STEP = 1
    SLEEP = 2
    WAIT = 3
    NOW = 4
    RANDOM = 5
    UUID = 6
    MESSAGE = 7
    SEARCH = 8
    CHILD = 11
    SEND = 12
    """A signal that goes through the outbox, unlike `MESSAGE`."""
    CANCEL = 13
    UPDATE = 14
    COMPLETION = 16
    SCHEDULE_PLAN = 20
    """A result that a schedule has computed, such as its next time."""
    SCHEDULE_EVENT = 21
    """A schedule has started or missed runs."""


class OpTraits(msgspec.Struct, frozen=True):
    """What code that handles all kinds of operation needs to know about one kind."""

    label: str
    """The name of the kind in messages and in `JournalEntry.kind`."""
    completes_at_call: bool
    """The turn that calls the operation also records its outcome."""
    has_effects: bool
    """The operation changes something outside its run, unless it is flagged as read-only. It gets
    an outcome even if the code cancels it."""


OP_TRAITS: dict[int, OpTraits] = {
    OpKind.STEP: OpTraits("step", completes_at_call=False, has_effects=True),
    OpKind.SLEEP: OpTraits("sleep", completes_at_call=False, has_effects=False),
    OpKind.WAIT: OpTraits("wait for signal", completes_at_call=False, has_effects=False),
    OpKind.NOW: OpTraits("now()", completes_at_call=True, has_effects=False),
    OpKind.RANDOM: OpTraits("random()", completes_at_call=True, has_effects=False),
    OpKind.UUID: OpTraits("uuid4()", completes_at_call=True, has_effects=False),
    OpKind.MESSAGE: OpTraits("message", completes_at_call=True, has_effects=True),
    OpKind.SEARCH: OpTraits("set_search()", completes_at_call=True, has_effects=False),
    OpKind.CHILD: OpTraits("child", completes_at_call=False, has_effects=True),
    OpKind.SEND: OpTraits("message", completes_at_call=False, has_effects=True),
    OpKind.CANCEL: OpTraits("cancel", completes_at_call=False, has_effects=True),
    OpKind.UPDATE: OpTraits("update", completes_at_call=False, has_effects=False),
    OpKind.COMPLETION: OpTraits("completion", completes_at_call=False, has_effects=True),
    OpKind.SCHEDULE_PLAN: OpTraits("schedule plan", completes_at_call=True, has_effects=False),
    OpKind.SCHEDULE_EVENT: OpTraits("schedule event", completes_at_call=True, has_effects=False),
}


class Outcome(IntEnum):
    """How an operation ended."""

    VALUE = 0
    """`payload` is the value, empty for None."""
    FAILURE = 1
    """`payload` is a recorded failure."""
    SIGNAL = 2
    """`payload` is empty; `number` names the signal whose value was handed over."""
    TIMED_OUT = 3
    """The wait's own timeout came first."""


class Status(IntEnum):
    """The state of a run. Every status except `RUNNING` is final."""

    RUNNING = 0
    COMPLETED = 1
    FAILED = 2
    CANCELLED = 3
    TERMINATED = 4
    TIMED_OUT = 5
    CONTINUED = 6


class Stage(IntEnum):
    """How far an open run is from its end, which decides whether it accepts a signal (SG-8)."""

    RUNNING = 0
    """The main task has not ended, or a successor will get the unread signals."""
    MAIN_ENDED = 1
    """Only handlers or cleanup tasks are left."""
    CODE_ENDED = 2
    """The run waits only for steps, children or its outbox."""


class Actor(msgspec.Struct, frozen=True):
    """Who took an operator's action, and why. Records hold it in their own two fields."""

    by: str = ""
    reason: str = ""


NO_ACTOR = Actor()


class Record(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base of all records."""


RETENTION_S = 7 * 24 * 3600
"""How long a closed run is kept unless its workflow says otherwise."""


class OpRef(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A call of `ctx.child` in another run. `ordinal` is that of the run that made the call."""

    workflow_id: str
    ordinal: int
    position: int
    depth: int = 0
    """In `Started.parent`, how deeply the started run is nested (CH-9)."""
    close_policy: int | None = None
    """In `Started.parent`, that of the call (CH-7). An earlier release leaves it out."""


class QueueOptions(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """How a run waits in a queue. An empty `name` means the queue of its workflow.

    `key` is the hash of a key. It is 0 for none, and so is `timeout_us`, which bounds the wait.
    """

    name: str = ""
    key: Annotated[int, msgspec.Meta(ge=0, lt=QUEUE_KEY_SPACE)] = 0
    priority: Annotated[int, msgspec.Meta(ge=-PRIORITY_MAX, le=PRIORITY_MAX)] = 0
    timeout_us: Annotated[int, msgspec.Meta(ge=0, le=LATEST_US)] = 0


class Started(Record, frozen=True, tag=1):
    """A run exists. First record of every run.

    `retention_s` is how long it is kept after its end, 0 for ever.
    """

    workflow: str
    version: str
    input: bytes
    request_id: bytes
    at_us: int
    python: str = ""
    fusee: str = ""
    retention_s: int = RETENTION_S
    attributes: Attributes = {}
    trace_context: dict[str, str] = {}
    """The caller's OpenTelemetry context, as headers. Empty below format level 2 (K-4)."""
    format_level: int = INITIAL_LEVEL
    """The group's level at the start. It decides how the run behaves and what it may write."""
    parent: OpRef | None = None
    """The call that started the run or its chain as a child. From format level 4 on (K-4)."""
    headers: ClassVar[bytes] = b""

    @property
    def rules(self) -> RunRules:
        """The rules of the run's format level."""
        return RULES[self.format_level]

    def with_headers(self, headers: bytes) -> Started:
        """Return this record with other headers, as the kind that stores them."""
        values = msgspec.structs.astuple(self)[: len(Started.__struct_fields__)]
        kind: Any = StartedWithHeaders if headers else Started
        started: Started = kind(*values, headers) if headers else kind(*values)
        return started


class StartedWithHeaders(Started, frozen=True, tag=76):
    """The first record of a run with headers, a JSON object. From format level 5 on (K-4).

    It is a kind of its own, so that the first record of any other run does not grow.
    """

    headers: bytes = b""  # type: ignore[misc]  # pyright: ignore[reportIncompatibleVariableOverride]


class Scheduled(Record, frozen=True, tag=2):
    """The code called an operation. For a sleep or wait `due_us` is its timer, 0 for none.

    `input` is what is stored, which may be a delta: `journal.inputs` gives the whole input.
    """

    position: int
    op: int
    name: str
    at_us: int
    input: bytes = b""
    due_us: int = 0
    flags: int = 0
    target: str = ""
    """The workflow ID that a message is sent to, empty in a group below format level 3 (K-4); or
    the ID of an accepted update."""

    @property
    def size_bytes(self) -> int:
        """The size of the stored input, which counts against the journal's limit."""
        return len(self.input)


class Completed(Record, frozen=True, tag=3):
    """An operation has its outcome, which never changes once this is durable."""

    position: int
    outcome: int
    at_us: int
    payload: bytes = b""
    delivered: bool = True
    number: int = 0
    attempt: int = 1


class Delivered(Record, frozen=True, tag=4):
    """The code saw an outcome that an earlier record holds."""

    position: int
    at_us: int


class AttemptFailed(Record, frozen=True, tag=5):
    """An attempt of a step failed and another will follow at `due_us`."""

    position: int
    attempt: int
    at_us: int
    failure: bytes
    due_us: int
    first_started_us: int


class SignalReceived(Record, frozen=True, tag=6):
    """A signal was accepted. `number` counts the signals of one run from 1."""

    number: int
    name: str
    signal_id: str
    payload: bytes
    at_us: int
    sender: str = ""
    by: str = ""
    reason: str = ""
    """Who sent it and why, if an operator did. From format level 5 on (K-4)."""
    call_id: str = ""
    """Identifies the stored call that has brought it (SQ-5). From format level 5 on."""


class Drawn(Record, frozen=True, tag=7):
    """The code drew the time, a random number or a UUID. Holds both the call and its value."""

    position: int
    op: int
    at_us: int
    value: bytes

    name: ClassVar[str] = ""
    marks: ClassVar[int] = 0
    size_bytes: ClassVar[int] = 0

    def text(self) -> str:
        """Return the value that `sdk.ops.values` makes of the bytes, as JSON."""
        data = self.value
        match OpKind(self.op):
            case OpKind.NOW:
                return f'"{instant(int.from_bytes(data[:8], "big")).isoformat()}"'
            case OpKind.SCHEDULE_PLAN | OpKind.SCHEDULE_EVENT if data.isascii():
                return data.decode()
            case OpKind.RANDOM if len(data) == 8:
                return repr((int.from_bytes(data, "big") >> 11) * 2.0**-53)
            case OpKind.UUID if len(data) == 16:
                return f'"{uuid.UUID(bytes=data, version=4)}"'
            case _:
                return f'"{data.hex()}"'  # The seed of the run's own generator.


class Closed(Record, frozen=True, tag=8):
    """The run has ended. Last record of every run; `payload` is its result or failure."""

    status: int
    at_us: int
    payload: bytes = b""
    reason: str = ""


class Parked(Record, frozen=True, tag=9):
    """The run is idle and its code has left memory. This record is alone in its group.

    `due_us` is when its first timer is due, 0 for none. Any later record unparks the run.
    """

    at_us: int
    due_us: int = 0
    conditions: tuple[str, ...] = ()
    """Where the code waits in `ctx.condition`, for display. From format level 5 on (K-4)."""
    awaited: tuple[int, ...] | None = None
    """The code can go on only when a child at one of these positions ends, or any child if there
    are none (QU-16). None if it may go on otherwise. From format level 6 on (K-4)."""
    pending: tuple[int, ...] | None = None
    """The positions of the code's pending operations, for display; None if unknown. No other record
    shows that the code has cancelled a sleep or a wait. From format level 7 on (K-4)."""


class Described(Record, frozen=True, tag=10):
    """The code changed the run's search attributes."""

    position: int
    at_us: int
    changes: Changes

    op: ClassVar[int] = OpKind.SEARCH
    name: ClassVar[str] = ""
    marks: ClassVar[int] = 8
    """`record.group.DESCRIBES`: the run store must decode the group."""

    @property
    def size_bytes(self) -> int:
        """The size of the changes."""
        return size_bytes_of(self.changes)

    def text(self) -> str:
        """Return the changes as JSON."""
        return msgspec.json.encode({n: a and a.shown for n, a in self.changes.items()}).decode()


class SharedSignals(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Where the signals are that a run has inherited without copying them (CN-10)."""

    runs: int
    """How many of the runs before it have them, or say which of them were read."""
    last: int
    """The highest of their numbers, which they keep. The run's own signals have higher ones."""
    names: tuple[tuple[str, int], ...]
    """Their names, each with a count."""


class Continues(Record, frozen=True, tag=11):
    """The run continues the previous run of its ID. Follows `Started` in the same group.

    `unread` counts the signals that the previous run left unread. They follow as `SignalReceived`
    records, numbered from 1, before the code runs (CN-2), unless they are `shared`.
    """

    at_us: int
    first: int
    """The ordinal of the first run of the chain."""
    unread: int = 0
    known: bytes = b""
    """Digests of the signals that earlier runs have read: 16 bytes each, newest last."""
    unseen: tuple[int, ...] = ()
    """The previous run's numbers of the unread signals that one of its waits had received (CN-8).
    """
    stream_ends: tuple[tuple[str, int], ...] = ()
    """Streams, each with an offset that no entry exceeds (IT-12). From level 6 on (K-4)."""
    older: int = 0
    """How many of the unread signals come from runs below level 7 (SG-11). From that level on."""
    shared: SharedSignals | None = None
    """From level 9 on."""

    @property
    def has_part_of_known(self) -> bool:
        """Whether `known` has only what the previous run has read; see `SignalsKnown`."""
        return self.shared is not None and self.shared.runs > 1

    def needed_runs(self, ordinal: int) -> range:
        """Return the earlier runs that have the signals which the run `ordinal` inherits."""
        return range(ordinal - (self.shared.runs if self.shared else bool(self.unread)), ordinal)

    def uncopied_count(self, received: Iterable[int]) -> int:
        """Return how many inherited signals a journal lacks that has those of these numbers."""
        last = self.shared.last if self.shared else self.unread
        return last and self.unread - sum(number <= last for number in received)


class SignalsKnown(Record, frozen=True, tag=111):
    """All of `Continues.known`, for a run that stops sharing signals (CN-10). From level 9 on."""

    known: bytes
    at_us: int


class UpdateRequested(Record, frozen=True, tag=24):
    """An update that is durable before it is validated, such as one that came with the start.

    A `Scheduled` record with its ID follows if the run accepts it, and `UpdateRefused` otherwise.
    """

    update_id: str
    name: str
    payload: bytes
    at_us: int


class UpdateRefused(Record, frozen=True, tag=25):
    """The run has refused an update that has an `UpdateRequested` record."""

    update_id: str
    failure: bytes
    at_us: int


class UpdatesKnown(Record, frozen=True, tag=26):
    """The updates of the earlier runs of a chain. Follows `Continues` in the same group.

    Each entry has a 16-byte digest of an update's ID and the 8-byte ordinal of its run.
    """

    entries: bytes
    at_us: int


class Patched(Record, frozen=True, tag=33):
    """The code took the new branch of a patch. `position` is that of the next operation."""

    position: int
    patch_id: str
    at_us: int


class ValueRead(Record, frozen=True, tag=77):
    """The value that the code has read from another sender's JSON. From format level 6 on."""

    position: int
    payload: bytes
    at_us: int


class BuildChanged(Record, frozen=True, tag=90):
    """This build of the application runs the code from here on. From format level 7 on (K-4).

    It begins the first turn that the build records (J-18). `build` is empty if it is unknown.
    """

    build: str

    at_us: ClassVar[int] = 0
    """The other records of its turn have the time."""


class MapLimited(Record, frozen=True, tag=95):
    """A map has at most `size` items in progress from now on (J-23). From format level 7 on.

    `key` names the map, and counts its decisions whether to begin another item.
    """

    key: str
    size: int
    at_us: int


class OutputRead(Record, frozen=True, tag=97):
    """An agent's output as its validation has made it (J-26). From format level 7 on (K-4).

    `key` is a digest of the model's answer, and a count of the validations of that answer.
    """

    key: bytes
    payload: bytes
    at_us: int


class ErrorSeen(Record, frozen=True, tag=96):
    """The classes as which the code first saw an operation's error (J-25). From level 7 on.

    `classes` is a JSON object. For each name, it says whether the program had that class from its
    start. `build` is empty if it is unknown.
    """

    position: int
    classes: bytes
    build: str
    at_us: int


class Finishing(Record, frozen=True, tag=48):
    """The run has reached another `Stage`. Replay skips this record. From format level 5 on."""

    stage: int
    at_us: int


class StepDropped(Record, frozen=True, tag=52):
    """The code has cancelled a read-only step that was being retried, and so it gets no outcome.

    Lists learn from it that the run no longer retries. From format level 5 on (K-4).
    """

    position: int
    at_us: int


class LateCrashes(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Processes that ended during a step, each about equally long after it had resumed (CL-8)."""

    count: int = 0
    lived_us: int = 0
    """The longest time from a resumption to the next reign's."""
    resumed_us: int = 0
    """When the step was resumed, if it is running; 0 while its run waits for a trial."""
    waits: int = 0
    """How many waits for a trial alone have begun since a process last survived one."""


StartMeaning = Literal["", "repeat", "new"]
"""Whether a start repeats one that a restore has lost, or asks for new work. "" means unknown."""


class Resumed(Record, frozen=True, tag=34):
    """The engine resumes the run, after `crashes` processes in a row ended during its work (CL-1).

    A count of 0 clears the earlier ones. `request_id` is set if a client asked for the retry.
    """

    at_us: int
    crashes: int
    request_id: bytes = b""
    by: str = ""
    reason: str = ""
    """Who asked for the retry, and why. From format level 5 on (K-4)."""
    accepts_inputs: bool = False
    """The inputs of the earlier calls are no longer compared. From format level 6 on (K-4)."""
    late: LateCrashes | None = None
    """Set once a step has survived its first 10 s, and during a wait. From format level 6 on."""
    start: StartMeaning = ""
    """What the operator has said about the run's start (DB-32). From format level 7 on (K-4)."""
    accepted_code: str = ""
    """The diagnostic that is only a warning for this run now (DG-7). From format level 9 on."""


class Hung(Record, frozen=True, tag=49):
    """The run blocked a worker's loop until it lost its shards. From format level 5 on (K-4).

    `at_us` is when the server ended that session, and identifies the hang. `text` names the step
    or the workflow's code, and the source line.
    """

    at_us: int
    text: str


class Stalled(Record, frozen=True, tag=88):
    """The primary of `reign` stood still and was deposed, while the steps at `positions` ran.

    They had run for at most `after_us`. `blame` is 0 unless the run was on trial alone (CL-7). A
    record without positions clears the earlier ones. From format level 6 on (K-4).
    """

    at_us: int
    reign: int = -1
    positions: list[int] = []
    after_us: int = 0
    blame: int = 0


class Reset(Record, frozen=True, tag=35):
    """The run begins with a copy of a part of the previous run's journal. Follows `Continues`."""

    at_us: int
    request_id: bytes
    is_retry: bool
    position: int
    """The first position that is not copied."""
    cut: int
    """How many records of the previous run precede the point at which this run takes over."""
    source_records: int
    """How many records the previous run had when the request came."""
    reapply: str
    """Which messages that the code had not read at that point are copied: all, signals or none."""
    started_us: int
    """The time that the code sees in its first turn."""
    keys: tuple[tuple[int, int], ...]
    """Pairs of a position and the ordinal in the idempotency keys from there on, ascending."""
    groups: tuple[int, ...] = ()
    """The number of records in each of the groups that follow the first one and hold the copy."""
    notifies_parent: bool = False
    """The run is a child, and tells its parent that it is open. From format level 5 on (K-4)."""
    by: str = ""
    reason: str = ""
    """Who asked for the reset or the retry, and why. From format level 5 on (K-4)."""
    forked_at: int = 0
    """The operations before this position were called under another workflow ID."""
    source_id: str = ""
    source_ordinal: int = 0
    """For a fork, the run that takes the previous run's place. The record then follows `Started`.
    These three fields need format level 5 (K-4)."""
    accepted_to: int = 0
    """The last copied position whose input an operator has accepted. From level 6 on (K-4)."""
    keeps_items: bool = False
    """Copied records may have items, which stay in earlier runs (IT-11). From level 6 on (K-4)."""
    other_version_at: int = 0
    """Another version of the workflow called the operations before this position. From level 7 on.
    """
    first_source: int = 0
    """The run with which this series of resets and retries began (CH-11). From level 9 on."""


class Configured(Record, frozen=True, tag=12):
    """The options of a start, in the same group as `Started`. From format level 4 on (K-4).

    The code begins at `start_us`. At `deadline_us` the run is cancelled, and `grace_us` later it is
    closed. A time of 0 means none. `memo` is a JSON object, or empty.
    """

    at_us: int
    start_us: int = 0
    deadline_us: int = 0
    grace_us: int = 0
    memo: bytes = b""
    timeout_us: int = 0
    """The length of the time limit, from which a retry or a reset computes a fresh deadline."""
    ancestor_slots: tuple[tuple[str, int], ...] = ()
    """The queue and the key of each slot that an ancestor has. From format level 5 on (K-4)."""
    since_us: int = 0
    """When the first debounced start of this run came, if that was before the run existed."""
    may_outlive: bool = False
    """The run may outlive the ancestors with those slots (QU-7). From format level 6 on (K-4)."""
    is_abandoned: bool = False
    """The run is a child that its parent neither awaits at the call nor stops at its end, so a
    debounced start may replace its input (QU-9). From format level 7 on (K-4)."""


class QueueStage(IntEnum):
    """What a `Queued` record says about its run."""

    OUTSIDE = 1
    """It needs a slot, and does not wait for one yet."""
    WAITING = 2
    LEFT = 3
    """It has stopped waiting, because it was paused or ends."""
    ADMITTED = 4
    """It has stopped waiting, and has a slot."""
    KEPT = 5
    """It has the slot of the run that it continues or resets."""


class Queued(Record, frozen=True, tag=56):
    """The place of a run in its queue. The first group has one. From format level 5 on (K-4).

    `order` is about the time at which the run began to wait, and orders the runs of a key.
    """

    at_us: int
    stage: int
    options: QueueOptions
    order: Annotated[int, msgspec.Meta(ge=0, le=LATEST_US)] = 0

    @property
    def has_slot(self) -> bool:
        """Whether the run's code may run."""
        return self.stage >= QueueStage.ADMITTED


class SlotLent(Record, frozen=True, tag=89):
    """The run has its slot from the ancestor of this ID (QU-17). From format level 7 on (K-4).

    It follows the `Queued` record that gives the run the slot, in the same group.
    """

    at_us: int
    lender: str


class _LastHeaders(Record, frozen=True, kw_only=True):
    """A keyword-only field is stored last, in `NextStart` as well as in `Debounced`."""

    headers: bytes = b""


class Debounced(_LastHeaders, frozen=True, tag=57):
    """A start has replaced the input, the headers and the delay of a run that has not begun.

    From format level 5 on (K-4).
    """

    at_us: int
    request_id: bytes
    input: bytes
    start_us: int


class AttributesReplaced(Record, frozen=True, tag=110):
    """A debounced start has changed the search attributes of a run that has not begun.

    Its group has the mark `DESCRIBES`. From format level 9 on (K-4).
    """

    at_us: int
    changes: Changes


class NextStart(Debounced, frozen=True, tag=58):
    """A debounced start for the run that follows this run's chain. It replaces an earlier one.

    The fields are those of that run's `Started`, `Configured` and `Queued` records.
    """

    since_us: int
    version: str
    python: str
    retention_s: int
    attributes: Attributes
    trace_context: dict[str, str]
    memo: bytes
    timeout_us: int
    grace_us: int
    queue: QueueOptions | None


class Action(IntEnum):
    """What a `Controlled` record asks of its run."""

    CANCEL = 1
    TERMINATE = 2
    PAUSE = 3
    RESUME = 4
    TIME_OUT = 5
    """The engine has noticed that the deadline has passed."""


class Controlled(Record, frozen=True, tag=13):
    """A request from outside has changed the run's state. From format level 4 on (K-4).

    `request_id` identifies a client's request, and is empty if the engine itself made it.
    """

    action: int
    at_us: int
    reason: str = ""
    request_id: bytes = b""
    by: str = ""
    """Who made the request. From format level 5 on (K-4)."""
    pending: tuple[int, ...] | None = None
    """In a pause, which unloads the code: as `Parked.pending`."""


CANCEL_POSITION = -3
"""The position in the `Delivered` record that says when the code received its cancellation."""


class StatusText(Record, frozen=True, tag=14):
    """The code has set its status text, in UTF-8. It is no operation, so a replay ignores it."""

    at_us: int
    text: bytes


class Encrypted(Record, frozen=True, tag=38):
    """The user data of the other records of its turn. From format level 4 on (K-4).

    It exists only in stored turns: `record.encryption.turns` adds it and removes it.
    """

    ciphertext: bytes


class Heartbeat(Record, frozen=True, tag=28):
    """A pending step or completion has reported its progress. From format level 4 on (K-4)."""

    position: int
    at_us: int
    details: bytes = b""


class AttemptBegun(Record, frozen=True, tag=100):
    """The function of an at-most-once step is about to be called. From format level 8 on (K-4).

    An `attempt` of 0 takes the last such record back, because that call did not happen. `token` is
    that of a step worker's call. The record is no operation.
    """

    position: int
    attempt: int
    at_us: int
    token: str = ""


class CompletionStarted(Record, frozen=True, tag=29):
    """The start function of a completion has returned. From format level 4 on (K-4).

    `ordinal` is that of the run whose token it received. A reset may copy this record to another.
    """

    position: int
    at_us: int
    ordinal: int


class ClosePolicy(IntEnum):
    """What the end of a run does to one of its open children."""

    TERMINATE = 0
    CANCEL = 1
    ABANDON = 2
    UNOWNED = 3
    """Nothing, because the call has only attached itself to an existing run."""


class ChildScheduled(Scheduled, frozen=True, tag=18):
    """The code called `ctx.child`. `target` is the child's ID, and `input` has its arguments."""

    origin: int = 0
    """The ordinal of the run that made the call. A reset copies the record to a later run."""
    workflow: str = ""
    version: str = ""
    is_registered: bool = True
    """If False, the caller's engine did not know the workflow, and the start is refused."""
    is_lookup: bool = False
    """The call is `ctx.get_child`, which starts nothing."""
    python: str = ""
    retention_s: int = RETENTION_S
    close_policy: int = ClosePolicy.TERMINATE
    on_conflict: Literal["fail", "use_existing", "terminate_existing"] = "fail"
    reuse: Literal["allow_failed_only", "allow", "reject"] = "allow_failed_only"
    attributes: Attributes = {}
    start_us: int = 0
    deadline_us: int = 0
    grace_us: int = 0
    memo: bytes = b""
    """These four become the child's `Configured` record. See also `with_child_headers`."""
    queue: QueueOptions | None = None
    debounce_us: int = 0
    debounce_max_us: int = 0
    """Below format level 5, a start with a queue or a debounce is refused (K-4)."""


class MessageScheduled(Scheduled, frozen=True, tag=19):
    """The code put a signal or a cancellation for the ID `target` into its outbox.

    `child` is the position of the `ctx.child` call whose run is meant, or 0 for the ID's open run.
    A `SEND` without a `signal` sends nothing: it reports whether that child was started.
    """

    origin: int = 0
    signal: str = ""
    child: int = 0
    reason: str = ""
    terminates: bool = False
    """For a `CANCEL`: close the run at once, without running its code."""


class ChildStarted(Record, frozen=True, tag=20):
    """The receipt of a `ChildScheduled`: the call now waits for this run of its target."""

    position: int
    ordinal: int
    at_us: int
    is_new: bool = True
    """False if the call did not start the run, or is debounced."""
    is_next: bool = False
    """The call waits for the chain that follows this run's (QU-13). From format level 5 on."""


class ChildLink(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An open child. `origin` and `position` name the call, and `ordinal` the child's first run."""

    origin: int
    position: int
    workflow_id: str
    ordinal: int
    close_policy: int
    is_next: bool = False
    must_end_first: bool = False
    """For an inherited child: the code has neither named its policy nor cancelled it (CH-12). From
    format level 9 on."""


class ChildrenInherited(Record, frozen=True, tag=21):
    """The open children that run `ordinal` has from the run it continues. In its first group."""

    ordinal: int
    at_us: int
    children: tuple[ChildLink, ...]


class ChildEnded(Record, frozen=True, tag=22):
    """An inherited or a reopened child has ended."""

    origin: int
    position: int
    at_us: int


class WaiterAdded(Record, frozen=True, tag=23):
    """A call of `ctx.child` that did not start this run waits for its end."""

    waiter: OpRef
    at_us: int
    is_next: bool = False
    """As in `ChildStarted`."""


class ChildReopened(Record, frozen=True, tag=45):
    """A child of run `ordinal` was retried or reset after its end. From format level 5 on (K-4)."""

    ordinal: int
    at_us: int
    link: ChildLink


class ParentNotified(Record, frozen=True, tag=46):
    """The receipt for `Reset.notifies_parent`. From format level 5 on (K-4)."""

    at_us: int


LinkRecord = (
    ChildStarted | ChildrenInherited | ChildEnded | WaiterAdded | ChildReopened | ParentNotified
)
"""Records that only the outbox reads. They are no operations, so a replay ignores them."""


class LimitRule(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The definition of a limit. A concurrency limit has no period and no burst."""

    name: str
    size: int
    per_us: int = 0
    burst: int = 0

    def text(self) -> str:
        """Return the definition for messages."""
        if not self.per_us:
            return f"{self.size} at a time"
        return f"{self.size} per {self.per_us / 1e6:g} s with a burst of {self.burst}"


class LimitsChanged(Record, frozen=True, tag=30):
    """All limits that are changed at run time. From format level 4 on (K-4).

    It belongs to no user's run; see `engine.commands.limits`. `requests` has recent request IDs.
    """

    at_us: int
    rules: tuple[LimitRule, ...]
    requests: tuple[str, ...]


class RatesUsed(Record, frozen=True, tag=47):
    """When some buckets of rate limits are full again. From format level 5 on (K-4).

    Each pair has a digest of a limit's name and key, and a time. The record belongs to no user's
    run; see `engine.stored_rates`.
    """

    at_us: int
    buckets: tuple[tuple[int, int], ...]


class NamespaceChosen(Record, frozen=True, tag=50):
    """The namespace of transactional steps. From format level 5 on (K-4).

    It belongs to no user's run; see `engine.commands.namespace`.
    """

    at_us: int
    namespace: str


class ClockCorrected(Record, frozen=True, tag=84):
    """All corrections of group time. From format level 6 on (K-4).

    It belongs to no user's run; see `engine.commands.clock`.
    """

    at_us: int
    corrections: ClockCorrections


class BuildsServed(Record, frozen=True, tag=98):
    """The builds that serve, if they have passed a deploy check. From format level 8 on (K-4).

    It belongs to no user's run; see `engine.served_builds`.
    """

    at_us: int
    builds: tuple[str, ...]
    unreadable: tuple[int, ...] = ()
    """The fingerprints of the stored inputs that those builds cannot decode (DC-16)."""


class QueueRule(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The bounds of a queue. 0 means none, and in a change that the value stays."""

    name: str
    concurrency: int = 0
    concurrency_per_key: int = 0
    rate: int = 0
    per_us: int = 0
    burst: int = 0
    max_waiting: int = 0

    @property
    def interval_us(self) -> int:
        """The time in which the bucket of the rate gains a token, or 0 without a rate."""
        return self.rate and -(-self.per_us // self.rate)

    @property
    def is_valid(self) -> bool:
        """Whether the name and the numbers are in range."""
        counts = self.concurrency, self.concurrency_per_key, self.rate, self.burst, self.max_waiting
        has_counts = all(0 <= count <= LIMIT_SIZE_MAX for count in counts)
        return has_counts and 0 <= self.per_us <= LATEST_US and 0 < len(self.name) <= NAME_BYTES_MAX


class QueueSettings(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One queue: what the code declares, and what operators have changed."""

    declared: QueueRule
    override: QueueRule | None = None
    is_paused: bool = False
    full_us: int = 0
    """The bucket of its rate is full again by this time."""


class QueuesChanged(Record, frozen=True, tag=59):
    """All queues. `requests` has recent request IDs. From format level 5 on (K-4).

    It belongs to no user's run; see `engine.queues.settings`.
    """

    at_us: int
    queues: tuple[QueueSettings, ...]
    requests: tuple[str, ...]


class CallStored(Record, frozen=True, tag=60):
    """A start or a signal that a server keeps for a worker. From format level 5 on (K-4).

    It belongs to no user's run; see `engine.stored_calls`.
    """

    at_us: int
    workflow_id: str
    name: str
    """The name of the workflow, or of the signal."""
    version: str | None
    """None for a signal."""
    call: bytes
    """The request, as its client has encoded and perhaps encrypted it."""
    is_encrypted: bool
    is_repeat: bool
    """Whether the client has sent it before, so that another copy may have taken effect."""
    refusal: str = ""
    lane: int = 0
    """A hash of the queue, the key and the priority of a start that keeps its order, or 0."""


AuditKind = Literal["run", "schedule", "limit", "queue", "dismissal", "clock"]
"""What an entry of the audit trail is about."""


class AuditEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An action that no run records. `subject` and `request` are digests of a name and an ID."""

    at_us: Annotated[int, msgspec.Meta(ge=0, le=LATEST_US)]
    subject: bytes
    request: bytes
    action: str
    detail: str
    by: str
    reason: bytes
    is_encrypted: bool
    """Whether `reason` is a ciphertext, and not UTF-8."""


class AuditPage(Record, frozen=True, tag=64):
    """A page of the audit trail. From format level 5 on (K-4).

    `older` has the ordinals of the runs with the earlier pages. The record belongs to no user's
    run; see `engine.audit_trail`.
    """

    at_us: int
    entries: tuple[AuditEntry, ...]
    older: tuple[int, ...]


class ItemsWritten(Record, frozen=True, tag=68):
    """Items of a stream or, with a `count` of 0, a restart marker. From format level 5 on (K-4).

    `position` is 0 for workflow code. `values` is a msgpack array of the encoded items. The record
    belongs to no turn; see `record.items`.
    """

    stream: str
    position: Annotated[int, msgspec.Meta(ge=0)]
    attempt: int
    count: Annotated[int, msgspec.Meta(ge=0, le=1 << 16)]
    values: bytes = b""
    first: Annotated[int, msgspec.Meta(ge=0, le=1 << 32)] = 0
    """How many items the same call of the step's function has written before these."""

    at_us: ClassVar[int] = 0
    """Items are in no journal, and have no time."""


class StepWriter(Record, frozen=True, tag=70):
    """Which call of a step's function writes its items. From format level 5 on (K-4).

    `writer` is the call's token, or "" if a call has begun that has none yet. `streams` has those
    names that no earlier record of the step has. It is no operation.
    """

    position: int
    at_us: int
    writer: str
    streams: tuple[str, ...] = ()


class TurnWritten(Record, frozen=True, tag=71):
    """How many items the code has written in its last turn so far. From format level 5 on (K-4).

    It is no operation. The replay of a run's last turn uses it, and so do the markers of a reset.
    """

    at_us: int
    count: int
    checksum: bytes
    entries_before: int = 0
    streams: tuple[str, ...] = ()
    """How many entries the run had before this batch of items, and the streams of the batch. From
    format level 6 on (K-4)."""


class LeaseRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The lease of one shard. `worker` is its holder's ID in hexadecimal.

    From format level 8 on, `shard` is 64 times the number of the lease's fleet, plus the shard.
    """

    shard: int
    number: int
    worker: str


class LeasesChanged(Record, frozen=True, tag=44):
    """All leases of a server, and the last number that it has used. From format level 4 on (K-4).

    It belongs to no user's run; see `server.leases`.
    """

    at_us: int
    last_number: int
    period_ms: int
    leases: tuple[LeaseRow, ...]
    application: str = ""
    """The name of the server's application (SV-24). It needs no level: older releases skip it."""


class FleetRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One fleet of a server. The default fleet has the number 0."""

    number: int
    name: str
    workflows: tuple[str, ...]
    """The workflows whose runs belong to it. The default fleet has all that no row names."""
    code: tuple[tuple[str, str, int], ...]
    """The name, the version and the retention of each workflow that its workers had last."""
    builds: tuple[str, ...] = ()
    unreadable: tuple[int, ...] = ()
    """These two are as in `BuildsServed`, which holds those of the default fleet."""


class FleetsChanged(Record, frozen=True, tag=99):
    """All fleets of a server. From format level 8 on (K-4).

    It belongs to no user's run; see `server.fleets`.
    """

    at_us: int
    fleets: tuple[FleetRow, ...]


Immediate = Drawn | Described
"""Records that hold a whole operation: the call and its outcome.

Besides `position`, `op`, `name` and `at_us`, each class declares `marks` (for its group),
`size_bytes` (counted against the journal's limit) and `text()` (for `JournalEntry.outcome`).
"""

IMMEDIATE_MARKS: int = reduce(int.__or__, [kind.marks for kind in get_args(Immediate)])
"""The marks that announce a record anywhere in a group."""

AnyRecord = (
    Started
    | StartedWithHeaders
    | Scheduled
    | Completed
    | Delivered
    | AttemptFailed
    | SignalReceived
    | Immediate
    | Closed
    | Parked
    | Continues
    | ChildScheduled
    | MessageScheduled
    | LinkRecord
    | Heartbeat
    | AttemptBegun
    | CompletionStarted
    | LimitsChanged
    | RatesUsed
    | NamespaceChosen
    | ClockCorrected
    | BuildsServed
    | LeasesChanged
    | FleetsChanged
    | CallStored
    | AuditPage
    | ItemsWritten
    | Configured
    | Queued
    | SlotLent
    | Debounced
    | AttributesReplaced
    | NextStart
    | QueuesChanged
    | Controlled
    | StatusText
    | UpdateRequested
    | UpdateRefused
    | UpdatesKnown
    | SignalsKnown
    | Patched
    | ValueRead
    | BuildChanged
    | MapLimited
    | OutputRead
    | ErrorSeen
    | Finishing
    | StepDropped
    | StepWriter
    | TurnWritten
    | Resumed
    | Hung
    | Stalled
    | Reset
)
StoredRecord = AnyRecord | Encrypted
"""A record as it is stored. In a turn with an `Encrypted` record, the others lack their user data.
"""


SCHEDULED_READ_ONLY = 1
"""Flag of a Scheduled record: the step changes nothing outside and does not wait at a gate."""
SCHEDULED_INPUT_DELTA = 2
"""Flag of a Scheduled record: `input` is a `record.delta.Delta`. From format level 3 on (K-4)."""
SCHEDULED_HANDLED = 4
"""Flag of a wait: the engine has begun it, to give a signal to its handler (SG-10)."""
SCHEDULED_BUFFERED = 8
"""Flag of such a wait: the handler got the signal within the call that registered a handler."""
SCHEDULED_SKIPPABLE = 16
"""Flag of a step with a delta: no arguments were refused since the previous operation, so a replay
need not encode these to find out which call has this position (J-16). From format level 6 on."""
SCHEDULED_DATE = 32
"""Flag of a sleep: `due_us` is a real time that the code gave (TM-6). From format level 6 on."""
SCHEDULED_AWAITED = 64
"""Flag of a child: the code can go on only when it has ended (QU-7). From format level 6 on."""
SCHEDULED_UNCHECKED = 128
"""Flag of a step or a child: the code that gets the input has not accepted it at the call (J-27).
From format level 8 on."""
SCHEDULED_REUSE_GIVEN = 256
"""Flag of a child: the code has named "allow_failed_only". In a run of format level 9 or later,
that value otherwise stands for no `reuse` (ID-3)."""
_UNCHECKED = b" "


def with_child_headers(memo: bytes, headers: bytes) -> bytes:
    """Return the `memo` of a `ChildScheduled` whose child gets these headers, not its parent's.

    They follow the memo's JSON after a zero byte, so that the call of any other child does not
    grow. From format level 8 on (SC-15).
    """
    return b"%b\0%b" % (memo, headers) if headers else memo


def split_child_headers(memo: bytes) -> tuple[bytes, bytes]:
    """Invert `with_child_headers`."""
    own, _, headers = memo.partition(b"\0")
    return own, headers


def as_unchecked(headers: bytes) -> bytes:
    """Mark the headers of a run whose input its own code has not accepted (J-27).

    The mark is a space before their JSON, so it stays with the input in a debounced start too. From
    format level 8 on (K-4).
    """
    return _UNCHECKED + (headers if headers.startswith(b"{") else b"{}" + headers)


def is_unchecked(headers: bytes) -> bool:
    """Return whether headers have the mark of `as_unchecked`."""
    return headers.startswith(_UNCHECKED)


def without_mark(headers: bytes) -> bytes:
    """Return the headers that a child or a next run inherits."""
    return headers.removeprefix(_UNCHECKED)
