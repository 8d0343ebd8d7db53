"""The table of permits, against a naive model and by the number of its calls."""

from __future__ import annotations

import sys
from collections import Counter
from itertools import pairwise
from random import Random

import pytest

from fusee.base.limits import LIMIT_NAMES_MAX
from fusee.engine.steps.permits import LimitUse, PermitTable
from fusee.record.kinds import LimitRule

SECOND_NS = 1_000_000_000
WIDE, NARROW, TENANT = LimitRule("wide", 3), LimitRule("narrow", 1), LimitRule("tenant", 2)
RATE = LimitRule("rate", 1, 1_000_000, 2)


class Driver:
    """A table with a clock that the test moves, and the waiters that it has served."""

    def __init__(self) -> None:
        self.now_ns = SECOND_NS
        self.granted: list[int] = []
        self.table = PermitTable(
            lambda: self.now_ns, self.granted.append, lambda due_ns: None, pytest.fail
        )

    def request(self, waiter: int, *uses: LimitUse) -> None:
        self.table.request(waiter, sorted(uses, key=lambda use: (use.rule.name, use.key or "")))

    def let_pass(self, duration_ns: int) -> None:
        """Move the clock, and call `advance` only when the table has asked for it."""
        until_ns = self.now_ns + duration_ns
        while (due_ns := self.table.next_due_ns) is not None and due_ns <= until_ns:
            self.now_ns = max(self.now_ns, due_ns)
            self.table.advance()
        self.now_ns = until_ns

    def is_empty(self) -> bool:
        table = self.table
        parts = [table._sets, table._lanes, table._waiting, table._by_number, table._due]
        return not any([*parts, table._held, *(one.buckets for one in table._limits.values())])


class Model:
    """Keeps one list of waiters, and looks at all of them after every event."""

    def __init__(self) -> None:
        self.sizes = {rule.name: rule.size for rule in (WIDE, NARROW, TENANT)}
        self.waiting: dict[int, list[LimitUse]] = {}
        self.holding: dict[int, list[LimitUse]] = {}

    def serve(self, table: PermitTable[int]) -> list[int]:
        """Serve each waiter that has room, besides what the table's older waiters have reserved."""
        served, reserved, left = [], Counter(), set(table.waiters)
        for waiter, uses in list(self.waiting.items()):
            taken = Counter(use for held in self.holding.values() for use in held)
            if all(
                taken[use] + reserved[use.rule.name, use.key] < self.sizes[use.rule.name]
                for use in uses
            ):
                self.holding[waiter] = self.waiting.pop(waiter)
                served.append(waiter)
            elif waiter in left:
                reserved.update(table.reserved_by(waiter))
        return served


def draw_uses(random: Random, *more: LimitUse) -> list[LimitUse]:
    keyed = [LimitUse(rule, key) for rule in (TENANT, NARROW) for key in "ab"]
    return random.sample([LimitUse(WIDE), LimitUse(NARROW), *keyed, *more], random.randint(1, 3))


@pytest.mark.parametrize("seed", range(30))
def test_the_table_serves_exactly_the_waiters_that_a_scan_of_all_would_serve(seed):
    random, driver, model = Random(seed), Driver(), Model()
    for number in range(200):
        draw = random.random()
        if draw < 0.45:
            model.waiting[number] = draw_uses(random)
            driver.request(number, *model.waiting[number])
        elif draw < 0.55 and model.waiting:
            del model.waiting[waiter := random.choice(list(model.waiting))]
            assert driver.table.withdraw(waiter)
        elif draw < 0.6:
            model.sizes[random.choice(list(model.sizes))] = random.randrange(5)
            driver.table.set_overrides([LimitRule(*item) for item in model.sizes.items()])
        elif model.holding:
            del model.holding[waiter := random.choice(list(model.holding))]
            driver.table.release(waiter)

        assert driver.granted == model.serve(driver.table)
        driver.granted.clear()


@pytest.mark.parametrize("seed", range(30))
def test_rates_hold_and_every_waiter_is_served_and_nothing_is_left_behind(seed):
    random, driver = Random(seed), Driver()
    uses = {n: draw_uses(random, LimitUse(RATE), LimitUse(RATE, "a")) for n in range(60)}
    to_request, running, starts = list(uses), [], {None: [], "a": []}
    driver.table.withhold(seed % 2 * SECOND_NS)

    for _ in range(3000):
        draw = random.randrange(4)
        if draw == 0 and to_request:
            driver.request(waiter := to_request.pop(), *uses[waiter])
        elif draw == 1 and driver.granted:
            running.append(waiter := driver.granted.pop(random.randrange(len(driver.granted))))
            driver.table.started(waiter)
            for use in uses.pop(waiter):
                if use.rule is RATE:
                    starts[use.key].append(driver.now_ns)
        elif draw == 2 and running:
            driver.table.release(running.pop(random.randrange(len(running))))
        else:
            driver.let_pass(random.randrange(SECOND_NS // 10))

    assert not uses
    assert driver.is_empty()
    for times in starts.values():
        for first, first_ns in enumerate(times):
            for count, last_ns in enumerate(times[first:], start=1):
                assert count <= RATE.burst + (last_ns - first_ns) / SECOND_NS


def starts_under_load(late: list[LimitUse], loads: dict[LimitUse, int]) -> dict[object, list[int]]:
    """Return the seconds of all starts, while each limit always has a waiter of its own.

    `loads` has the seconds for which their functions run. The waiter `late` comes after 20 s.
    """
    driver, ends, starts = Driver(), {}, {None: [], **{use: [] for use in loads}}
    for second in range(4000):
        if second == 20:
            driver.table.request((None, 0), late)
        for use in loads:
            if not any(waiter[0] == use for waiter in driver.table.waiters):
                driver.table.request((use, second), [use])
        for waiter in [waiter for waiter, end in ends.items() if end <= second]:
            del ends[waiter]
            driver.table.release(waiter)
        while driver.granted:
            driver.table.started(waiter := driver.granted.pop(0))
            starts[waiter[0]].append(second)
            ends[waiter] = second + loads.get(waiter[0], 1)
        driver.let_pass(SECOND_NS)
        if starts[None]:
            break
    return starts


@pytest.mark.parametrize("keys", [(None, None), (None, "k"), ("k", "k")])
@pytest.mark.parametrize("seconds", [(7, 101), (101, 7), (13, 17, 19)])
def test_a_waiter_that_needs_several_busy_limits_is_served(keys, seconds):
    uses = [LimitUse(LimitRule(f"l{n}", 1), keys[n % 2]) for n in range(len(seconds))]

    starts = starts_under_load(uses, dict(zip(uses, seconds, strict=True)))

    assert starts[None][0] <= 20 + 2 * len(seconds) * max(seconds)


@pytest.mark.parametrize("burst", [1, 2])
def test_a_long_wait_for_a_rate_does_not_keep_another_limit_idle(burst):
    database, slow = LimitUse(NARROW), LimitUse(LimitRule("slow", 1, 1_001_000_000, burst))

    starts = starts_under_load([database, slow], {database: 3, slow: 1})

    assert starts[None][0] <= 3100
    assert max(later - earlier for earlier, later in pairwise(starts[database])) == 3


def test_withdrawn_waiters_and_names_that_are_no_longer_used_take_no_memory():
    driver = Driver()
    driver.table.register([NARROW])
    driver.request(-1, LimitUse(NARROW))
    driver.request(-2, LimitUse(NARROW))

    for number in range(3 * LIMIT_NAMES_MAX):
        driver.request(number, LimitUse(NARROW), LimitUse(LimitRule(f"made-up-{number}", 1), "k"))
        driver.table.withdraw(number)

    assert sum(len(one.lanes) for one in driver.table._sets.values()) <= 3
    assert len(driver.table.describe()) <= LIMIT_NAMES_MAX


SHAPES = {
    "one limit": lambda n: [LimitUse(NARROW)],
    "a key for each": lambda n: [LimitUse(NARROW), LimitUse(TENANT, str(n))],
    "few keys": lambda n: [LimitUse(WIDE), LimitUse(NARROW, str(n % 2))],
    "a limit, a rate and keys": lambda n: [
        LimitUse(NARROW),
        LimitUse(RATE),
        LimitUse(TENANT, str(n // 2)),
    ],
}


def lines_per_waiter(count: int, uses_of) -> float:
    """Return how many lines of Python it takes to queue a waiter, and to serve or withdraw it."""
    driver, lines = Driver(), 0

    def trace(frame, event, argument):
        nonlocal lines
        lines += 1
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        for number in range(count):
            driver.request(number, *uses_of(number))
        for number in range(count - 1, count // 2, -3):
            driver.table.withdraw(number)
        while not driver.is_empty():
            if driver.granted:
                driver.table.started(waiter := driver.granted.pop(0))
                driver.let_pass(waiter % 3 * SECOND_NS * 3 // 4)
                driver.table.release(waiter)
            else:
                driver.let_pass(SECOND_NS)
    finally:
        sys.settrace(before)
    return lines / count


@pytest.mark.parametrize("shape", SHAPES)
def test_the_cost_of_a_waiter_does_not_grow_with_the_number_that_wait(shape):
    few, many = (lines_per_waiter(count, SHAPES[shape]) for count in (60, 1500))

    assert many < 1.1 * few
