"""Check that a message between runs is in both journals or in neither."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.record.kinds import OpKind, Outcome

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.checkers.facts import Facts


def torn_messages(facts: Facts) -> Iterator[str]:
    """Yield a violation for each message that only its sender or only its receiver recorded."""
    received = {signal_id for _, signal_id in facts.signals}
    for key, completed in facts.completed.items():
        scheduled = facts.scheduled.get(key)
        if scheduled is None or scheduled.op != OpKind.MESSAGE:
            continue
        run = key.rpartition("/")[0]
        if run in facts.resets and scheduled.position < facts.resets[run].position:
            continue  # The record is a copy. The run that it was copied from sent the message.
        if completed.outcome == Outcome.VALUE and key not in received:
            yield f"message {key} was sent but never received"
    for run, signal_id in facts.signals:
        sender, _, position = signal_id.rpartition("/")
        if not (position.isdecimal() and sender in facts.started):
            continue
        if signal_id not in facts.scheduled:
            yield f"{run} received message {signal_id}, which its sender does not know of"
