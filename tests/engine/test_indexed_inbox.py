"""An inbox with an index behaves like the list that it replaces."""

import random

from fusee.engine.program import OpResult
from fusee.engine.runs.indexed_inbox import IndexedInbox
from fusee.record.kinds import Outcome


def test_random_changes_leave_the_same_items_as_in_a_list():
    draw, expected, inbox = random.Random(0), ["a"], IndexedInbox(["a"])
    outcomes = [OpResult(position, Outcome.VALUE) for position in range(6)]
    for _ in range(2_000):
        item, change = draw.choice([*outcomes, "a", "b"]), draw.randrange(41)
        for items in (expected, inbox):
            if change < 10:
                items.append(item)
            elif change < 20:
                items.insert(0, item)
            elif change < 30 and item in list(items):
                items.remove(item)
            elif change == 40:
                items.clear()
            elif items:
                del items[0]

        assert (list(inbox), len(inbox), "a" in inbox) == (expected, len(expected), "a" in expected)
        assert not expected or inbox[0] is expected[0]
        assert inbox.find(3) is (outcomes[3] if outcomes[3] in expected else None)
