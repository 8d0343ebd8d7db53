"""Three inputs tell a loop whose work has changed from one with a changed constant (J-29)."""

import msgspec
import pytest

from fusee.integrations.long_chats import digest_of
from fusee.journal.changed_loops import ChangedLoops, has_other_work

HISTORY = [{"role": "system", "text": "Be brief."}, {"role": "user", "text": "Hi"}]
NEW_HISTORY = [{"role": "system", "text": "Be kind."}, {"role": "rule", "text": ""}, HISTORY[1]]

OTHER_WORK = {
    "a page's size": ({"page": 0, "size": 2}, {"page": 0, "size": 4}, {"page": 1, "size": 4}),
    "a name in camel case": tuple({"i": i, "perPage": n} for i, n in ((1, 9), (1, 5), (2, 5))),
    "an offset": ({"at": 2, "x": 2}, {"at": 4, "x": 4}, {"at": 8, "x": 4}),
    "a stride": ({"at": 0, "x": 2}, {"at": 0, "x": 4}, {"at": 4, "x": 4}),
    "numbers without names": ([0, 2], [0, 4], [1, 4]),
    "a longer batch": ({"ids": [1, 2]}, {"ids": [1, 2, 3]}, {"ids": [4, 5, 6]}),
    "a shorter batch": ({"ids": [1, 2, 3]}, {"ids": [1, 2]}, {"ids": [3, 4]}),
    "a slice of a text": ("ab", "abcd", "efgh"),
    "a shorter text": ("1,2,3,4", "1,2", "3,4"),
    "a URL": ("/a?page=0&size=2", "/a?page=0&size=4", "/a?page=1&size=4"),
    "another item with a counter": ("c3", "f3", "a4"),
    "another amount of another type": (0.2, "0.3", "0.4"),
    "another item": ({"to": "ann", "n": 1}, {"to": "bob", "n": 1}, {"to": "cy", "n": 2}),
}
SAME_WORK = {
    "a price": ({"month": 1, "cents": 10}, {"month": 1, "cents": 20}, {"month": 2, "cents": 20}),
    "a text with a counter": ("Reminder 1", "Please pay, 1 of 3", "Please pay, 2 of 3"),
    "a float that is a decimal now": (0.1 + 0.2, "0.3", "0.4"),
    "a host": ("https://old/items/7", "https://new/items/7", "https://new/items/9"),
    "a template": ("Hi Ann, order 5.", "Dear Ann: your order 5!", "Dear Bob: your order 6!"),
    "a cursor": tuple({"after": a, "limit": n} for a, n in (("x", 2), ("x", 4), ("y", 4))),
    "a counted offset": tuple({"offset": a, "limit": n} for a, n in ((0, 2), (0, 4), (2, 4))),
    "an equal call": ({"size": 2}, {"size": 4}, {"size": 4}),
    "a new field": ({"page": 0}, {"page": 0, "size": 4}, {"page": 1, "size": 4}),
    "a conversation": (HISTORY, NEW_HISTORY, [*NEW_HISTORY, {"role": "user", "text": "Bye"}]),
    "a digest": tuple(map(digest_of, "abc")),
    "a digest in TypeScript": tuple({"input": {"prompt": digit * 32}} for digit in "abc"),
    "a conversation that outgrows a payload": (HISTORY, NEW_HISTORY, digest_of(NEW_HISTORY)),
    "the order of a set": ({"tools": [*"abc"]}, {"tools": [*"cab"]}, {"tools": [*"cb"]}),
    "more tools": tuple({"turn": n, "tools": [*t]} for n, t in ((1, "a"), (1, "ab"), (2, "ab"))),
}


@pytest.mark.parametrize("name", OTHER_WORK | SAME_WORK)
def test_only_a_change_of_the_work_counts(name):
    inputs = (msgspec.json.encode(one) for one in (OTHER_WORK | SAME_WORK)[name])

    assert has_other_work(*inputs) == (name in OTHER_WORK)


def broken_at(recorded, passed, line="shop.py:9"):
    """Replay a loop whose inputs are letters. The last of `passed` is a new call."""
    loops, changed = ChangedLoops(), set()
    for position, (old, now) in enumerate(zip(recorded, passed, strict=False), 1):
        loops.replayed("send", (line, ()), position, f'"{old}"'.encode(), f'"{now}"'.encode())
        changed |= {position} if old != now else set()
    return loops.broken_at("send", ("shop.py:9", ()), f'"{passed[-1]}"'.encode(), changed)


@pytest.mark.parametrize(
    ("recorded", "passed", "position"),
    [("abc", "abxd", 3), ("abc", "xycd", 1), ("abc", "xbcd", None), ("abc", "abcd", None)],
)
def test_one_edited_item_that_the_loop_has_passed_does_not_count(recorded, passed, position):
    assert broken_at(recorded, passed) == position


def test_a_call_at_another_line_is_no_part_of_the_loop_unless_the_line_is_unknown():
    assert broken_at("a", "xb", "shop.py:5") is None
    assert broken_at("a", "xb", "") == 1
