"""The rules for the part of a journal that a reset or a retry copies into the next run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.model.semantics.events import Called, Finished, require

if TYPE_CHECKING:
    from sim.model.semantics.events import Event, Request, Reset
    from sim.model.semantics.run import RunModel

RETRIED: Final = ("failed", "timed_out")
"""The statuses of the closed runs that can be retried."""
RENEWAL_LEVEL: Final = 5
"""From this format level on, a reset renews a time limit, and links a child to its parent again."""
_KEPT: Final = ("step", "completion", "child")
"""The operations whose results a copy keeps, even if they came after its position."""


def check_copied(source: RunModel, reset: Reset, event: Event) -> None:
    """A copied call or outcome equals the original. A copied timer keeps its due time."""
    if isinstance(event, Called | Finished) and event.position in source.operations:
        op = source.operations[event.position]
        require(event.position < reset.position, "the copy goes beyond the position of the reset")
        if isinstance(event, Called):
            require(
                (event.name, event.due_us) == (op.name, op.due_us), "the source has another call"
            )
        else:
            require(op.end and op.end.result == event.result, "the source has another outcome")


def check_copy(source: RunModel, reset: Reset, run: RunModel) -> None:
    """A complete copy has the earlier calls, the results of their steps, and the messages."""
    for position, op in source.operations.items():
        copy = run.operations.get(position)
        if position >= reset.position:
            cancels_child = op.kind == "cancel" and op.details["child"] is not None
            is_handled = op.name.endswith((" handled", " buffered"))
            require(
                not reset.is_retry or cancels_child or is_handled,
                f"the retry drops {op.name}, whose key may have been used",
            )
            continue
        require(copy and copy.is_copy, f"the copy lacks {op.name}")
        if op.kind in _KEPT and op.end and not op.end.result.error:
            require(copy and copy.end and copy.end.is_copy, f"the result of {op.name} is lost")
    copied = [signal.signal_id for signal in run.signals.values() if signal.is_copy]
    if reset.reapply != "none":
        expected = [*source.signals, *(signal.signal_id for signal in source.inherited)]
        require(copied == expected, f"the copy has the signals {copied}, and not {expected}")
    if reset.reapply == "all":
        names = {getattr(event, "name", "") for event in run.events if event.is_copy}
        lost = [update.name for update in source.updates.values() if update.name not in names]
        require(not lost, f"the updates {lost} are not applied again")


def check_fork(source: RunModel, reset: Reset, run: RunModel) -> None:
    """A fork has the earlier calls, and all that its source had when the client asked for it.

    The source goes on, so the fork may also have some of what came until its own start.
    """
    for position, op in source.operations.items():
        copy = run.operations.get(position)
        if position < reset.position:
            require(copy and copy.is_copy, f"the copy lacks {op.name}")
            is_owned = copy is not None and copy.link is not None and copy.link.is_new
            require(not is_owned, f"the fork owns {op.name} of its source")
    copied, signals = list(run.signals), list(source.signals)
    if reset.reapply != "none":
        require(copied == signals[: len(copied)], f"the copy has the signals {copied} of {signals}")


def check_fork_request(source: RunModel, reset: Reset, run: RunModel, request: Request) -> None:
    """A fork is what its client has asked for, and lacks nothing that was durable at the call."""
    asked = [request.options[name] for name in ("source", "to", "reapply")]
    require(asked == [source.key, reset.position, reset.reapply], f"the client asked for {asked}")
    for position, op in source.operations.items():
        has_ended = op.end is not None and op.end.index <= request.first_index
        if position >= reset.position:
            is_repeated = op.has_effects and op.called_index <= request.first_index
            is_confirmed = request.options["repeat_effects"] or not is_repeated
            require(is_confirmed, f"the fork may repeat {op.name} without a confirmation")
        elif run.copy_end and op.kind in _KEPT and op.end and has_ended and not op.end.result.error:
            end = run.operations[position].end
            require(end and end.is_copy, f"the result of {op.name} is lost")
    if run.copy_end and reset.reapply != "none":
        known = (one for one in source.signals.values() if one.index <= request.first_index)
        lost = [one.value for one in known if one.signal_id not in run.signals]
        require(not lost, f"the fork lacks the signals {lost}")


def check_request(source: RunModel, reset: Reset, request: Request) -> None:
    """A retry needs a run that went wrong. A reset that may repeat effects needs a confirmation."""
    assert source.closed is not None
    if reset.is_retry:
        was_held = source.has_bug and source.closed.reason == "reset"
        require(source.closed.status in RETRIED or was_held, "the run has not failed")
    elif not request.options["repeat_effects"]:
        repeated = [
            op.name
            for position, op in source.operations.items()
            if op.has_effects and (position >= reset.position or (op.kind == "step" and not op.end))
        ]
        require(not repeated, f"the reset may repeat {repeated} without a confirmation")


def is_cause(request: Request, run: RunModel, reset: Reset) -> bool:
    """Return whether a request may have started this run. The log does not name the request."""
    if request.workflow_id != run.workflow_id or request.first_index >= reset.index:
        return False
    if request.reply is not None and request.reply.value != run.ordinal:
        return False
    if reset.is_retry:
        return request.kind == "retry"
    asked = request.options.get("to"), request.options.get("reapply")
    return request.kind == "reset" and asked == (reset.position, reset.reapply)


def check_deadline(source: RunModel, reset: Reset, run: RunModel, timeouts_us: set[int]) -> None:
    """A deadline is kept, unless it has passed. The limit then counts anew from the reset."""
    options, places = run.control.options, run.control.places
    if options and options.timeout_us and any(place.stage == "outside" for place in places):
        return  # It waits in its queue again, and the limit counts from its admission.
    before_us, deadline_us = source.control.deadline_us, run.control.deadline_us
    time_out = source.control.first("time_out")  # The source of a fork may time out later.
    if not before_us or (
        reset.at_us < before_us and not (time_out and time_out.index < reset.index)
    ):
        require(deadline_us == before_us, "the time limit has changed")
    elif source.started.level < RENEWAL_LEVEL:  # Its start may not have recorded the length.
        require(deadline_us > reset.at_us, "the time limit is not renewed")
    else:
        require(deadline_us - reset.at_us in timeouts_us, "the time limit is not renewed")
