"""The sender that deposed primaries and workers share."""

import asyncio

from fusee.base.errors import NoQuorum, Overloaded
from fusee.client.outcome_sender import OutcomeSender, Unsent
from fusee.wire.calls import StepAttempt, StepOutcome
from tests.support.aio import in_loop


def outcome(position: int, payload: bytes = b"") -> StepOutcome:
    return StepOutcome(StepAttempt("unknown", 1, position, 1, bytes(16)), False, payload)


@in_loop
async def test_a_batch_is_repeated_after_an_overload_and_dropped_after_a_refusal():
    refusal = NoQuorum("replaced")
    answers, sent, refused, removed = [Overloaded("busy"), refusal], [], [], asyncio.Event()

    async def send(outcomes):
        sent.append(outcomes)
        raise answers.pop(0)

    sender = OutcomeSender(asyncio.get_running_loop(), send, refused.append, lambda _: 0)

    sender.add(Unsent(first := outcome(1, b""), on_removed=removed.set))
    sender.start()
    await asyncio.wait_for(removed.wait(), 300)

    assert (sent, refused, sender.count) == ([[first], [first]], [refusal], 0)


@in_loop
async def test_a_shard_without_an_owner_delays_no_other():
    stuck, refused, removed = outcome(1, b""), [], asyncio.Event()

    async def send(outcomes):
        if stuck in outcomes:
            await asyncio.Future()

    sender = OutcomeSender(asyncio.get_running_loop(), send, refused.append)

    for one in (Unsent(stuck, 1), Unsent(outcome(2, b""), 2, on_removed=removed.set)):
        sender.add(one)
        sender.start(one.shard)
    await asyncio.wait_for(removed.wait(), 300)

    assert (list(sender.shards), refused) == ([1], [])
    sender.stop()
