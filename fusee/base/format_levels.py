"""Format levels: which stored and transmitted formats a build can read (K-4).

A level is a set of additions to the formats: record kinds, message types, fields, flags, payload
encodings or a store schema. Each level includes the ones below it. A group uses an addition only
after it has committed the addition's level, which it does only when every member can read it.

To add a level, add a member to `FormatLevel`, and guard each use of the addition:

    if log.format_level < FormatLevel.FORWARDED_OUTCOMES:
        raise UpgradeRequired(level_needed("forwarding", FormatLevel.FORWARDED_OUTCOMES))

A run keeps the level at which it was started (`Started.format_level`), so its code behaves the same
live and on replay. Codecs are shared by all engines of a process, so they ask `write_level()`.
"""

from __future__ import annotations

import threading
from enum import IntEnum
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable


class FormatLevel(IntEnum):
    """The levels that this build reads. Numbers are stored and sent, so they are never reused."""

    INITIAL = 1
    """The first release. Its members announce no level."""
    FORWARDED_OUTCOMES = 2
    """A deposed primary sends the outcomes of finished steps to its successor."""
    PRIMARY_HEAD = 2
    """A primary reports its head op to a connecting member, to settle uncertain ops (H-12)."""
    START_CONTEXT = 2
    """A start carries its workflow's retention, and its caller's trace context."""
    INPUT_DELTAS = 3
    """A step's input may be recorded as a difference from an earlier input of its run."""
    EXACT_PAYLOADS = 3
    """Payloads have encodings for state that earlier levels lose, and for more types."""
    EXACT_FAILURES = 3
    """Failures keep the types of their attributes, or a snapshot of them."""
    MESSAGE_TARGETS = 3
    """A message to another run records the receiver's ID in a field of its own."""
    RUN_SEMANTICS = 3
    """Workflow code gets corrected behaviour that would change the replay of an older run."""
    RUN_CONTROL = 4
    """Runs can be cancelled, terminated, paused, delayed and timed out, and have a memo."""
    CHILDREN = 4
    """A run can start other runs, and messages between runs go through an outbox."""
    UPDATES = 4
    """A run can accept updates, and a start can carry a signal or an update."""
    COMPLETIONS = 4
    """An operation can be completed by token, and a step can record heartbeat details."""
    RESETS = 4
    """A run can record patches, and can be reset or retried."""
    LIMITS = 4
    """The size of a limit can be changed at run time."""
    SCHEDULES = 4
    """Schedules start runs."""
    BACKUP_CALLS = 4
    """The primary reports on its archive, and a restored group is paused until it is resumed."""
    ENCRYPTION = 4
    """Payloads may be encrypted."""
    SERVER_MODE = 4
    """A server leases shards to workers, and records the leases."""
    PAGES = 4
    """The primary answers requests for one page of a journal, and for bounded counts by status."""
    RUN_ENDS = 5
    """A cancelled run cancels its other tasks last, and no update handler can continue a run."""
    FINISHING_RUNS = 5
    """A run records that its code has ended, if it stays open."""
    SIGNAL_DIGESTS = 5
    """The digest of a signal that a chain has read covers the signal's name."""
    SCHEDULE_BACKFILLS = 5
    """A schedule keeps backfills apart from live times, and begins a new calendar at its edit."""
    RETRIED_LINKS = 5
    """A retried or reset run stays linked to its parent or its schedule."""
    RENEWED_DEADLINES = 5
    """A run whose time limit has passed can be retried or reset, and gets a fresh limit."""
    STORED_RATES = 5
    """The use of a slow rate limit is recorded."""
    HANGS = 5
    """A blocked worker tells its server which run blocks it, and that run records the hang."""
    STRAGGLERS = 5
    """A shard moves while its step functions go on, and its next owner waits for their outcomes."""
    LAGGING_HEAD = 5
    """A backup includes the segments that follow those which its head names."""
    LATER_CALLS = 5
    """A run that started below level 4 can call children, cancellations and completions."""
    ACTORS = 5
    """The record of an operator's action says who took it and why."""
    AUDIT_TRAIL = 5
    """Deletions, and changes of schedules, limits and queues, are recorded with their actors."""
    CODE_TYPES = 5
    """A server asks its workers for the types of their workflows and messages."""
    QUEUES = 5
    """A run can wait in a queue, and a start can be debounced."""
    DROPPED_STEPS = 5
    """A run records that its code has cancelled a read-only step that was being retried."""
    FORKS = 5
    """A run can be reset to a new ID."""
    TOKEN_CHECKS = 5
    """The primary answers a request that only checks a completion token."""
    PARKED_CONDITIONS = 5
    """A run that is parked records where its code waits in `ctx.condition`."""
    DATABASE = 5
    """The engine records a namespace, and says which runs' idempotency keys are still in use."""
    OVERVIEW = 5
    """The primary answers the request for the overview."""
    REMOTE_STEPS = 5
    """The primary passes the attempts of steps from their owners to step workers."""
    STORED_CALLS = 5
    """A server stores a client's starts and signals until a worker executes them."""
    HEADERS = 5
    """A start has headers, which go to the run's steps and children."""
    STREAMS = 5
    """A run can write items to streams, and the primary answers their readers."""
    MOVED_INPUTS = 6
    """A run is held when its replay shows that calls of one name have changed places."""
    SKIPPED_INPUTS = 6
    """A step's record says whether a replay may skip its large input."""
    RENAMED_PARAMETERS = 6
    """A run is held if a parameter's default would replace a recorded argument of another name."""
    UNDONE_UPDATES = 6
    """A run is held if the handler of an update that has succeeded fails on replay."""
    READ_VALUES = 6
    """A run records the value that its code has read from another sender's JSON."""
    AGENT_PATCHES = 6
    """The agent integrations record patches of their own, which earlier releases would ignore."""
    DELETED_SUCCESSORS = 6
    """The deletion of a run that a reset or a retry has started marks its source as superseded."""
    REFUSED_WAITS = 6
    """No recorded turn has a task that asyncio has ended for a wait on another loop's object."""
    VOID_ITEMS = 6
    """The restart markers of a reset or a retry name all the items that it takes back."""
    OUTLASTING_STREAMS = 6
    """A run records what its readers need from earlier runs that would expire before it."""
    DISMISSALS = 6
    """An operator can dismiss the failure of a run."""
    COMPRESSED_CHUNKS = 6
    """The run store may compress the chunks of a journal."""
    SCHEMA_EFFECTS = 6
    """A hosted run has a marker for each value that a schema has reordered, changed or refused."""
    QUEUED_CLEANUP = 6
    """A retried or reset run records the end of its `queue_timeout`, and then cleans up."""
    DEBOUNCED_OPTIONS = 6
    """A debounced start that replaces a run's input records its memo, priority and time limits."""
    AWAITED_CHILDREN = 6
    """A run records that it can go on only when a child ends."""
    STALLED_PRIMARIES = 6
    """A deposed primary reports the steps that were running when it stalled."""
    LATE_CRASHES = 6
    """A run counts the processes that have ended more than 10 s after it resumed a step."""
    MIXED_ERROR_BASES = 6
    """An error with bases such as `RuntimeError` and `OSError` is rebuilt as its own class."""
    EXACT_ERROR_FIELDS = 6
    """A hosted run gets the fields of the application's own errors without masks."""
    HANDLER_STEPS = 6
    """A hosted run that continues as new waits for the steps of its handlers."""
    SHRINKING = 6
    """A member table may be smaller than the one before it, and give a member another slot."""
    CLOCK_CORRECTIONS = 6
    """An operator can correct group time, and a mark says which expiries it acts on."""
    START_ORIGINS = 6
    """A run records the request ID that its caller has given, and a start can be a late repeat."""
    PINGS = 6
    """Backup replicas that both read this level ping each other, at any level of their group."""
    UNKNOWN_KEYS = 7
    """A hosted run's signal may have keys that its type lacks."""
    MIXED_STEP_FAILURES = 7
    """An error with bases such as `RuntimeError` and `OSError` is also a `StepFailed`."""
    DELETED_RUN_ENDS = 7
    """The primary answers the request for the time by which the deleted runs of an ID had ended."""
    ABANDONED_CHILDREN = 7
    """A child that has not begun records that its parent has abandoned it."""
    LENT_SLOTS = 7
    """In a deadlock, a run can lend the slot of its queue to a descendant."""
    CHANGED_TIME_READS = 7
    """A replay skips a removed read of the time, and gives an added one the time of its turn."""
    MAP_LIMITS = 7
    """A run records how many items of a map may be in progress."""
    ADDED_RESULTS = 7
    """A step that has returned nothing replays as None, whatever it is declared to return."""
    OUTPUTS = 7
    """A run records an agent's output if its validation has generated a value."""
    SEEN_ERRORS = 7
    """A run records the classes as which its code first saw an error."""
    DECIDED_STARTS = 7
    """An operator's retry can say whether the start of a run repeats one from before a restore."""
    BUILDS = 7
    """A run records which build of the application runs its code."""
    ORDINARY_VALUES = 7
    """Payloads may have naive datetimes, NaN, infinities, and keys without annotation."""
    PENDING_POSITIONS = 7
    """A run that is parked or paused records which of its operations are still pending."""
    RESULT_DELTAS = 7
    """A step's input may be stored as a delta from a result, and a delta may have a CRC."""
    SERVED_BUILDS = 8
    """A group or a server records which builds have served last."""
    UNCHECKED_INPUTS = 8
    """A run marks an input that it passes to code which has not accepted that input."""
    STORE_COMPACTION = 8
    """A process that reads this level can compact its run store, at any level of its group."""
    FLEETS = 8
    """A server records its fleets, and leases each shard once for each of them."""
    CONVERTED_ARGUMENTS = 8
    """A step's argument that a decorator's wrapper names may be stored without annotation."""
    ERROR_ARGUMENTS = 8
    """The arguments of a step may hold exceptions."""
    PLAIN_OBJECTS = 8
    """An object of an unknown class in a model's `Any` field is stored as plain data."""
    SMALL_PATCHES = 8
    """The patch of a model does not repeat a large container to correct a part of it."""
    WHOLE_INSTANCES = 8
    """An instance with a hook is marked if its record holds all of its state."""
    AT_MOST_ONCE = 8
    """A step may record the begin of each attempt, so that no attempt is called twice."""
    SCHEDULE_HEADERS = 8
    """A schedule has headers, which it gives to its runs."""
    REPEATED_BACKFILLS = 8
    """A backfill can start runs for times that have had one."""
    CHILD_CHAINS = 8
    """An abandoned child begins a new count of depth, and a long default ID is shortened."""
    LARGE_FILES_LINK = 8
    """The message of `PayloadTooLarge`, which code may pass to a step, links to a recipe."""
    STRICT_REPLAYS = 9
    """The diagnostics of a run's replay are errors by default."""
    ACCEPTED_CODES = 9
    """A run records the diagnostics past which an operator has let it go on."""
    CHECKED_CODE = 9
    """A run is held if its code reads the clock, draws a random value or has an effect."""
    REPLAYED_INPUTS = 9
    """A run is held if an input differs at each replay, or if a deploy has changed its paging."""
    KEPT_SLOTS = 9
    """A worker has its server keep the slot of an ended run while a function of it goes on."""
    DEBOUNCED_ATTRIBUTES = 9
    """A debounced start replaces the search attributes of a run that has not begun."""
    RESTARTED_CHILDREN = 9
    """A child starts again if its ID last belonged to an earlier run of its parent."""
    UNAWAITED_CHILDREN = 9
    """A run is held if it returns while a child runs that it has neither awaited nor released."""
    REMEMBERED_STARTS = 9
    """The row of a deleted ID has what is needed to refuse a repeated start."""
    LEFTOVER_TASKS = 9
    """A workflow that returns cancels the tasks that only wait, and runs their cleanup."""
    VALUE_LAYOUTS = 9
    """A stored value keeps its meaning when an enum's members or positional fields move."""
    NEWER_VALUES = 9
    """Payloads may have frozen dicts, sentinels and the extra items of a `TypedDict`."""
    SHARED_PATCHES = 9
    """Once Python code has taken a patch's old branch, its other places take that branch too."""
    EXACT_GRAPH_OUTPUTS = 9
    """The output of a LangGraph graph keeps its tuples and time zones."""
    RANKED_RACES = 9
    """A signal wins a race against a timer or a child that has ended after its arrival."""
    HANDLER_STEP_FAILURES = 9
    """A run is held if a signal's handler does not catch the failure of a step or a child."""
    MASKED_ATTRIBUTES = 9
    """A credential that is masked in an error's message is masked in its attributes too."""


INITIAL_LEVEL: Final[int] = FormatLevel.INITIAL.value
NEWEST_LEVEL: Final[int] = max(FormatLevel).value
NEWEST_CODEC_LEVEL: Final[int] = FormatLevel.NEWER_VALUES.value
"""The last level that changed how values are encoded.

Only runs below it need `call_at_level`. A later level that changes an encoding must raise this too.
A level that changes only how workflow code behaves is compared with the run's own level instead.
"""


class _Writer(threading.local):
    level = NEWEST_LEVEL


WRITER = _Writer()
"""Has the result of `write_level`, for code that runs at every step."""


def write_level() -> int:
    """Return the highest level whose encodings the calling code may write.

    In workflow code, and while the error of a step is encoded, this is the level of the run. For a
    client's call it is the level that the group has committed, and so it is for a step's result,
    unless the run started below level 3. Everywhere else it is `NEWEST_LEVEL`. Decoders never ask:
    they read every level.

    The result does not distinguish the levels from `NEWEST_CODEC_LEVEL` on. For a later addition,
    ask the log for its level.
    """
    return WRITER.level


def call_at_level[**P, T](
    level: int, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
) -> T:
    """Call a synchronous function, during which `write_level()` returns `level`."""
    before, WRITER.level = WRITER.level, level
    try:
        return function(*args, **kwargs)
    finally:
        WRITER.level = before


def with_exact_payloads(level: int) -> int:
    """Return the level for a kind of value that was never written without its details."""
    return max(level, FormatLevel.EXACT_PAYLOADS)


def level_needed(feature: str, level: int) -> str:
    """Return the text for an error or log line about a feature that the group cannot use yet."""
    return (
        f"{feature} needs format level {level:d}, which this group has not committed yet. Upgrade"
        " every replica, then run `fusee cluster upgrade --finalize`"
    )
