"""The outcomes that a step or a completion may have."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.model.semantics.events import require

if TYPE_CHECKING:
    from sim.model.semantics.code import Operation
    from sim.model.semantics.events import AttemptFailed, Finished, StepCall


def _causes_of_failure(op: Operation, attempt: int) -> set[str]:
    """Return the errors with which an attempt of a step can fail."""
    plan = op.details["plan"]
    causes = {"Declined"} if attempt <= plan["failures"] else set()
    causes |= {"StepWorkerLost"} if plan["kind"] == "remote" else set()
    causes |= {"StepTimeout"} if plan["timeout_us"] else set()
    return causes | ({"HeartbeatTimeout"} if plan["heartbeat_us"] else set())


def check_failed_attempt(op: Operation, event: AttemptFailed) -> None:
    """Check an attempt after which the step is retried."""
    require(event.attempt < op.details["plan"]["attempts"], "the last attempt is retried")
    require(_causes_of_failure(op, event.attempt), "the attempt cannot fail")


def check_step(op: Operation, event: Finished, calls: list[StepCall]) -> None:
    """Check the outcome of a step against its plan, and against the calls of its function."""
    plan, error = op.details["plan"], event.result.error
    attempt = op.failed_attempts + 1
    if not error:
        values = [call.value for call in calls if call.attempt == attempt]
        if op.is_cancel_requested:  # Only then may a function that has stopped early count.
            values += [f"{value} in part" for value in values]
        require(event.result.value in values, f"attempt {attempt} returned only {values}")
        return
    causes = _causes_of_failure(op, attempt)
    allowed = causes | {"StepCancelled"} if op.is_cancel_requested else set()
    if plan["attempts"] == 1:
        allowed |= causes
    elif causes and attempt == plan["attempts"]:
        allowed.add("RetriesExhausted")
    require(error in allowed, f"attempt {attempt} of {op.name} can only raise {allowed}")


def check_details(op: Operation, call: StepCall, calls: list[StepCall]) -> None:
    """A function sees the heartbeat details that were durable when it started, or newer ones."""
    durable = [beat.details for beat in op.heartbeats if beat.index <= call.index]
    copied = [beat.details for beat in op.heartbeats if beat.is_copy]
    sent = [None, *copied, *(earlier.value for earlier in calls[: calls.index(call)])]
    allowed = sent[sent.index(durable[-1]) :] if durable and durable[-1] in sent else sent
    require(call.details in allowed, f"{call} should see one of the details {allowed}")


def check_completion(op: Operation, event: Finished) -> None:
    """Check the outcome of a completion. The system checks those that come by its token."""
    error = event.result.error
    if error == "StepCancelled":
        require(op.is_cancel_requested, "nothing cancelled the completion")
        return
    require(not op.is_cancel_requested, "the cancellation did not revoke the token")
    if error == "TimeoutError":
        require(event.at_us >= op.due_us, "the completion times out before it is due")
    elif error == "HeartbeatTimeout":
        timeout_us = op.details["heartbeat_us"]
        is_silent = timeout_us and op.heartbeats
        require(is_silent, "the completion needs no heartbeat, or its token was not handed out")
        require(event.at_us >= op.heartbeats[-1].at_us + timeout_us, "a heartbeat came in time")
