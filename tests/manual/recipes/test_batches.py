"""The recipe for batches puts each event into exactly one batch."""

import pytest

pytestmark = [pytest.mark.manual, pytest.mark.real, pytest.mark.slow]


def batches(shop):
    """Return the batches by their keys, and check that a repeated call has had the same events."""
    found = {}
    for call in shop.calls("store_batch"):
        assert found.setdefault(call["key"], call["events"]) == call["events"]
    return found


def events(shop):
    return [int(one) for batch in batches(shop).values() for one in batch]


def test_no_event_is_lost_or_repeated_across_kills_and_a_new_run(deploy):
    count = 5_300  # A run continues as new after 10,000 operations, and an event takes two.
    shop = deploy("batcher", EVENTS=str(count - 100))
    shop.turn_on("kill-after-store_batch")
    shop.start()

    shop.restart_after_its_kill()
    shop.until(lambda: any(key.startswith("batcher/2/") for key in batches(shop)))
    shop.variables["EVENTS"] = str(count)
    shop.restart()
    shop.until(lambda: len(set(events(shop))) == count)

    assert sorted(events(shop)) == list(range(count))
    assert max(map(len, batches(shop).values())) == 100
    assert {key.split("/")[1] for key in batches(shop)} == {"1", "2"}


def test_a_full_batch_does_not_wait_and_a_failed_step_keeps_its_events(deploy):
    shop = deploy("batcher")
    shop.turn_on("fail-store_batch")
    shop.restart()
    shop.start_run("batcher", "b", size=2, seconds=86_400)

    for text in "abc":
        shop.post("b", "signals/event", text)
    shop.until(lambda: shop.calls("store_batch"))
    shop.turn_off("fail-store_batch")
    shop.restart()
    shop.post("b", "signals/event", "d")

    assert shop.until(lambda: list(batches(shop).values()), lambda found: len(found) == 2) == [
        ["a", "b"],
        ["c", "d"],
    ]


def test_a_partial_batch_ends_by_time_across_a_kill(deploy):
    shop = deploy("batcher")
    shop.restart()
    shop.start_run("batcher", "b", size=100, seconds=1)

    shop.post("b", "signals/event", "a")
    shop.restart()

    assert shop.until(lambda: list(batches(shop).values())) == [["a"]]
