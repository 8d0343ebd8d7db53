"""The rules by which a run is recorded and replayed, which depend on the level at which it began.

A run keeps its format level (`Started.format_level`) for its whole life, and so do its resets and
retries. Its code therefore sees the same live and on every replay, in every later release (J-12).
No other module compares the level of a run. Codecs are shared by all engines of a process, so they
find the rules in `WRITER`.

To change what workflow code sees, add a rule with the newest level, and a test that fails without
it to `tests/compat/test_run_rules.py`.
"""

import threading
from collections.abc import Callable
from typing import Annotated, Final

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL


class RunRules(msgspec.Struct, frozen=True, gc=False):
    """The rules of one format level. Each is annotated with the first level that has it."""

    level: int

    # ------------------------------------------------------------ values

    stores_exact_values: Annotated[bool, 3]
    """Payloads keep zones, hidden fields and other details that plain JSON loses."""
    accepts_wider_types: Annotated[bool, 3]
    """Steps and signals may have other annotations than the basic types (`check_basic`)."""
    records_read_values: Annotated[bool, 6]
    """The journal has the value that the code has read from another sender's JSON."""
    marks_schema_effects: Annotated[bool, 6]
    """A hosted run has a marker for each value that a schema has reordered, changed or refused."""
    keeps_hosted_digits: Annotated[bool, 6]
    """The host has not rounded the numbers in the inputs of a hosted run."""
    stores_ordinary_values: Annotated[bool, 7]
    """Payloads may have naive datetimes, NaN, infinities, and keys without annotation."""
    accepts_unknown_keys: Annotated[bool, 7]
    """A hosted run's signal may have keys that its type lacks."""
    stores_converted_arguments: Annotated[bool, 8]
    """A step's argument that a decorator's wrapper names may be stored without annotation."""
    stores_error_arguments: Annotated[bool, 8]
    """The arguments of a step may hold exceptions."""
    stores_plain_objects: Annotated[bool, 8]
    """An object of an unknown class in a model's `Any` field is stored as plain data."""
    stores_small_patches: Annotated[bool, 8]
    """The patch of a model does not repeat a large container to correct a part of it."""
    marks_whole_instances: Annotated[bool, 8]
    """An instance with a hook is marked if its record holds all of its state."""
    stores_layouts: Annotated[bool, 9]
    """A stored value keeps its meaning when an enum's members or positional fields move."""
    stores_newer_values: Annotated[bool, 9]
    """Payloads may have frozen dicts, sentinels and the extra items of a `TypedDict`."""
    stores_exact_graph_outputs: Annotated[bool, 9]
    """The output of a LangGraph graph keeps its tuples and time zones."""

    # ------------------------------------------------------------ errors

    stores_exact_failures: Annotated[bool, 3]
    """Failures keep the types of their attributes, or a snapshot of them."""
    rebuilds_mixed_errors: Annotated[bool, 6]
    """An error with bases such as `RuntimeError` and `OSError` is rebuilt as its own class."""
    stores_unmasked_fields: Annotated[bool, 6]
    """A hosted run gets the fields of the application's own errors without masks."""
    marks_mixed_step_failures: Annotated[bool, 7]
    """An error with bases such as `RuntimeError` and `OSError` is also a `StepFailed`."""
    records_seen_errors: Annotated[bool, 7]
    """The journal has the classes as which the code first saw an error."""
    links_large_files: Annotated[bool, 8]
    """The message of `PayloadTooLarge`, which code may pass to a step, links to a recipe."""
    masks_attributes: Annotated[bool, 9]
    """A credential that is masked in an error's message is masked in its attributes too."""

    # ------------------------------------------------------------ inputs of steps

    stores_input_deltas: Annotated[bool, 3]
    """A step's input may be recorded as a difference from an earlier input of its run."""
    marks_skippable_inputs: Annotated[bool, 6]
    """A step's record says whether a replay may skip its large input."""
    stores_result_deltas: Annotated[bool, 7]
    """A step's input may be stored as a delta from a result, and a delta may have a CRC."""
    marks_unchecked_inputs: Annotated[bool, 8]
    """The journal marks an input for code that has not accepted that input."""

    # ------------------------------------------------------------ the event loop

    pins_asyncio: Annotated[bool, 3]
    """asyncio behaves as on Python 3.15, and not as on the Python that began the run."""
    keeps_timers_pending: Annotated[bool, 3]
    """A timer may be infinite, and rounding does not make it due at once."""
    closes_anonymous_generators: Annotated[bool, 3]
    """The loop closes each abandoned async generator that has no name, and not only loose ones."""
    guards_anyio: Annotated[bool, 3]
    """The loop limits the polling of anyio's cancel scopes, and refuses anyio's threads."""
    reads_spelled_durations: Annotated[bool, 3]
    """A duration may be written as "10 min" or "PT10M"."""
    refuses_shared_waits: Annotated[bool, 6]
    """No recorded turn has a task that asyncio has ended for a wait on another loop's object."""
    accepts_eager_tasks: Annotated[bool, 9]
    """`eager_start=True` works."""
    ranks_races: Annotated[bool, 9]
    """A signal wins a race against a timer or a child that has ended after its arrival."""

    # ------------------------------------------------------------ the end of a run

    cancels_handlers_last: Annotated[bool, 5]
    """A cancellation reaches the handlers of updates only when the main task has ended."""
    cancels_other_tasks: Annotated[bool, 5]
    """A cancelled run cancels its other tasks last."""
    refuses_continuing_in_updates: Annotated[bool, 5]
    """The handler of an update cannot call `continue_as_new`."""
    waits_for_handler_steps: Annotated[bool, 6]
    """A hosted run that continues as new waits for the steps of its handlers."""
    records_stream_ends: Annotated[bool, 6]
    """The run records what its readers need from earlier runs that would expire before it."""
    shares_signals: Annotated[bool, 9]
    """The run that continues it may leave a large backlog of signals in earlier journals."""
    cancels_leftover_tasks: Annotated[bool, 9]
    """A workflow that returns cancels the tasks that only wait, and runs their cleanup."""
    is_remembered: Annotated[bool, 9]
    """Once the run is deleted, its request ID starts no other run."""

    # ------------------------------------------------------------ children and schedules

    may_call_children: Annotated[bool, 4]
    """No call of a child, a cancellation or a completion has been refused (`later_calls`)."""
    has_backfill_lane: Annotated[bool, 5]
    """From its start, a schedule keeps backfills apart from live times."""
    records_awaited_children: Annotated[bool, 6]
    """The run records that it can go on only when a child ends, so a queue may lend its slot."""
    shortens_child_ids: Annotated[bool, 8]
    """A default ID of a child that is too long is shortened, and not refused."""
    restarts_children: Annotated[bool, 9]
    """A child starts again if its ID last belonged to an earlier run of its parent."""
    holds_unawaited_children: Annotated[bool, 9]
    """The run is held if it returns while a child runs that it has not awaited or released."""

    # ------------------------------------------------------------ changed code

    holds_moved_inputs: Annotated[bool, 6]
    """The run is held when its replay shows that calls of one name have changed places."""
    holds_renamed_parameters: Annotated[bool, 6]
    """The run is held if a parameter's default would replace an argument of another name."""
    holds_undone_updates: Annotated[bool, 6]
    """The run is held if the handler of an update that has succeeded fails on replay."""
    adapts_time_reads: Annotated[bool, 7]
    """A replay skips a removed read of the time, and gives an added one the time of its turn."""
    records_map_limits: Annotated[bool, 7]
    """The journal says how many items of a map may be in progress."""
    accepts_added_results: Annotated[bool, 7]
    """A step that has returned nothing replays as None, whatever it is declared to return."""
    has_strict_replays: Annotated[bool, 9]
    """The diagnostics of a replay are errors by default."""
    has_checked_code: Annotated[bool, 9]
    """The code that recorded the run has not read the clock or had an effect."""
    holds_varying_inputs: Annotated[bool, 9]
    """The run is held if an input differs at each replay, or if a deploy has changed its paging."""
    shares_patches: Annotated[bool, 9]
    """Once Python code has taken a patch's old branch, its other places take that branch too."""
    holds_handler_failures: Annotated[bool, 9]
    """The run is held if a signal's handler does not catch the failure of a step or a child."""


FIRST_LEVELS: Final[dict[str, int]] = {
    name: hint.__metadata__[0] for name, hint in RunRules.__annotations__.items() if name != "level"
}
RULES: Final = {
    level: RunRules(level, *(level >= first for first in FIRST_LEVELS.values()))
    for level in range(INITIAL_LEVEL, NEWEST_LEVEL + 1)
}
"""The rules of each level."""
NEWEST_RULES: Final = RULES[NEWEST_LEVEL]


class _Writer(threading.local):
    rules = NEWEST_RULES


WRITER: Final = _Writer()
"""Has the rules by which the calling code encodes values. Decoders read every level.

In workflow code, and while the error of a step is encoded, they are those of the run. For a
client's call they are those of the level that the group has committed, and so they are for a step's
result, unless the run lacks `stores_exact_values`. Everywhere else they are the newest.
"""


def call_at_level[**P, T](
    level: int, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
) -> T:
    """Call a synchronous function, during which `WRITER` has the rules of a level."""
    before, WRITER.rules = WRITER.rules, RULES[level]
    try:
        return function(*args, **kwargs)
    finally:
        WRITER.rules = before
