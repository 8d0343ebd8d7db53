"""Every count of the overview equals that of its query, and costs the same with many runs."""

from __future__ import annotations

import asyncio
import itertools
import random
from collections import Counter
from contextlib import closing
from urllib.parse import parse_qs, quote_plus, urlsplit

import pytest
from msgspec.structs import replace

from fusee.admin.status.engine_status import _count_runs
from fusee.engine.reports.list_types import ListRequest
from fusee.engine.reports.page_types import PERIODS
from fusee.record.attributes import DISMISSED
from fusee.record.group import CLOSES
from fusee.record.kinds import (
    Action,
    AttemptFailed,
    Closed,
    Completed,
    Controlled,
    OpKind,
    Outcome,
    Scheduled,
    Started,
    Status,
)
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.store.checkpoint.export import StoreBuilder, content_id, read_chunks
from fusee.store.search.executor import SearchExecutor
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from fusee.values.failure.encode import encode_failure
from fusee.web.ui.charts import TimeAxis
from fusee.web.ui.overview import DISMISSED_RUNS, KINDS, charts_of, query_of
from sim.store.run_log import GROUP_ID, RunLog

MINUTE_US = 60_000_000
CODE = [("checkout", "1"), ("it's", "1"), (SCHEDULE_WORKFLOW, "1")]
ERRORS = [
    ConnectionError("503"),
    ConnectionError("it's down"),
    ConnectionError("two\nlines"),
    ConnectionError(),
    ValueError("503"),
    OSError(),
]
CAUSES = [f"{name} lacks" for name in "abcdefghijkl"]


class ShopLog(RunLog):
    """A log with several workflows, whose steps fail."""

    code = CODE[0]

    def add(self, workflow_id, *records, marks=0):
        if isinstance(records[0], Started):
            records = replace(records[0], workflow=self.code[0], version=self.code[1]), *records[1:]
        super().add(workflow_id, *records, marks=marks)

    def fail_attempt(self, workflow_id, step, error):
        now_us = self.now_us
        failed = AttemptFailed(1, 1, now_us, encode_failure(error), now_us + 1, now_us)
        self.add(workflow_id, Scheduled(1, OpKind.STEP, step, now_us), failed)

    def fail(self, workflow_id, step, error):
        now_us, failure = self.now_us, encode_failure(error)
        scheduled = Scheduled(2, OpKind.STEP, step, now_us)
        steps = [scheduled, Completed(2, Outcome.FAILURE, now_us, failure)] if step else []
        self.add(workflow_id, *steps, Closed(Status.FAILED, now_us, failure), marks=CLOSES)
        known = self.runs[workflow_id, self.ordinals[workflow_id]]
        known.closed_us, known.has_failed = now_us, True


def random_log(rng):
    log = ShopLog()
    for _ in range(900):
        log.now_us += int(rng.choice((1, 1, 0.3 * MINUTE_US, 40 * MINUTE_US)) * rng.random())
        name, step = f"run-{rng.randrange(120)}", rng.choice(("charge", "o'ship"))
        varied = f"{rng.choice(CAUSES)} {rng.randrange(9)}"
        error = rng.choice(
            (*ERRORS, ERRORS[0], KeyError(rng.randrange(50)), *[OSError(varied)] * 3)
        )
        if not log.is_open(name):
            log.code = rng.choice((*CODE, CODE[0], CODE[0], ("checkout", "old")))
            log.start(name, retention_s=rng.choice((0, 0, 3600)))
        match rng.randrange(9):
            case 0 | 1:
                log.fail_attempt(name, step, error)
            case 2 | 3:
                log.fail(name, rng.choice((step, "")), error)
            case 4:
                log.close(name, rng.choice([Status.COMPLETED] * 4 + list(Status)[3:]))
            case 5:
                log.park(name, log.now_us + 1)
            case 6:
                log.add(name, Controlled(rng.choice((Action.PAUSE, Action.RESUME)), log.now_us))
            case _:
                log.work(name)
        ordinal = rng.randint(1, log.ordinals[name])
        if rng.random() < 0.2 and (name, ordinal) in log.runs and log.may_delete(name, ordinal):
            log.delete(name, ordinal)
        for dismissed in (ordinal, log.ordinals[name]):
            known = log.runs.get((name, dismissed))
            if (known is None or known.has_failed) and rng.random() < 0.4:
                log.dismiss(name, dismissed, is_dismissed=rng.random() < 0.7)
        log.mark() if rng.random() < 0.02 else log.seal()
    return log


def stored(log, batches_at_once):
    database = open_database(StoreDisk(), GROUP_ID, base_op=0)
    for first in range(0, len(log.batches), batches_at_once):
        database.apply(log.batches[first : first + batches_at_once])
    return database


def copied(database):
    builder = StoreBuilder(StoreDisk())
    for chunk in read_chunks(database.connection):
        builder.add(chunk)
    return builder.finish()


@pytest.fixture(scope="module", params=range(3))
def shop(request):
    """Yield a random log, a store of it, and some holds."""
    rng = random.Random(request.param)
    log = random_log(rng)
    held = {
        key: rng.choice(("nondeterminism", "no-code")) for key in log.runs if rng.random() < 0.2
    }
    with closing(stored(log, 7)) as database:
        yield log, database, held


def counter(log, executor, held):
    return lambda query: executor.count(ListRequest(query), held, log.now_us)


@pytest.mark.parametrize("code", [CODE, None], ids=["code", "no engine"])
def test_each_problem_is_in_one_group_whose_query_finds_it(shop, code):
    log, database, held = shop
    executor = SearchExecutor(database.connection, code=code)
    count = counter(log, executor, held)

    overview = executor.overview("1h", "", held, log.now_us)

    assert overview.problem_counts == {kind: count(query).total for kind, query in KINDS.items()}
    found = Counter()
    for group in overview.problems:
        query = query_of(group, is_encrypted=False)
        rows = executor.find(ListRequest(query), held, log.now_us).rows
        assert len(rows) == group.count, query
        found.update((row.id, row.ordinal) for row in rows)
    assert len(found) == found.total() == sum(overview.problem_counts.values())
    assert {group.kind for group in overview.problems} == set(KINDS)


def test_exactly_the_dismissed_runs_are_counted_and_found(shop):
    log, database, held = shop
    executor = SearchExecutor(database.connection)
    count = counter(log, executor, held)
    wanted = {key for key, one in log.runs.items() if DISMISSED in one.attributes}
    schedules = f"dismissed = true AND workflow = '{SCHEDULE_WORKFLOW}'"

    rows = [
        row
        for query in ("dismissed = true", schedules)
        for row in executor.find(ListRequest(query, 1000), held, log.now_us).rows
    ]

    assert {(row.id, row.ordinal) for row in rows} == wanted
    assert all(DISMISSED in row.attributes and row.search == {} for row in rows)
    assert count("GROUP BY dismissed").groups["true"] == count("NOT dismissed = false")
    assert executor.overview("1h", "", held, log.now_us).dismissed == count(DISMISSED_RUNS) > 0


@pytest.mark.parametrize("period", PERIODS)
def test_each_bar_counts_the_runs_of_its_link(shop, period):
    log, database, held = shop
    executor = SearchExecutor(database.connection)
    count = counter(log, executor, held)

    overview = executor.overview(period, "", held, log.now_us)

    assert [one.workflow for one in overview.workflows] == ["checkout", "it's"]
    for activity in overview.workflows:
        for series in charts_of(activity, TimeAxis(overview.since, PERIODS[period])):
            counts = [series.total, *(bar.runs for bar in series.bars)]
            links = [series.link, *(bar.link for bar in series.bars)]
            assert counts == [count(*parse_qs(urlsplit(one).query)["query"]) for one in links]
        assert sum(activity.durations) == sum(activity.completed)


@pytest.mark.parametrize("query", ["", "workflow = 'checkout'", "workflow = 'nothing'", "run > 0"])
def test_the_counts_of_the_list_are_those_of_queries(shop, query):
    log, database, held = shop
    executor = SearchExecutor(database.connection, code=CODE)
    count = counter(log, executor, held)

    counts = executor.count_statuses(query, None, held, log.now_us)

    assert counts.statuses == count(f"{query} GROUP BY status").groups
    states = count(f"{query} GROUP BY run.state").groups
    if not query:  # Only a query about holds sees the held runs of schedules.
        states["held"] = count("run.state = 'held'").total
    assert counts.states == {state: runs for state, runs in states.items() if state}
    assert sum(counts.held.values()) == counts.states.get("held", 0)


@pytest.mark.parametrize("code", [CODE, CODE[:1], None], ids=["code", "little code", "no engine"])
def test_a_count_by_hold_equals_one_that_reads_the_runs(shop, code):
    log, database, held = shop
    count = counter(log, SearchExecutor(database.connection, code=code), held)
    statuses = "", "status = 'Running'", "status = 'failed'"
    workflows = "", "workflow = 'checkout'", f"workflow = '{SCHEDULE_WORKFLOW}'"
    holds = "", "held IS NULL", "held IS NOT NULL", "held = 'no-code'", "held != 'no-code'"

    for *tests, field in itertools.product(statuses, workflows, holds, ("held", "workflow")):
        found, read = (
            count(f"{' AND '.join(filter(None, [*tests, more]))} GROUP BY {field}")
            for more in ("", "run > 0")
        )
        assert (found.total, found.groups) == (read.total, read.groups), (tests, field)


@pytest.mark.slow
def test_the_overview_depends_neither_on_transactions_nor_on_a_copy(shop):
    log, database, held = shop

    def shown(one):
        executor = SearchExecutor(one.connection, code=CODE)
        overviews = [executor.overview(period, "", held, log.now_us) for period in PERIODS]
        return overviews, executor.count_statuses("", None, held, 0), content_id(one.state)

    for other in (stored(log, 1), stored(log, len(log.batches)), copied(database)):
        with closing(other):
            assert shown(other) == shown(database)


def overview_of(log):
    with closing(stored(log, 1000)) as database:
        return SearchExecutor(database.connection).overview("1h", "", {}, log.now_us)


def groups_of(texts, **options):
    """Return the size and the message of each group, after checking its query."""
    log = ShopLog()
    for number, text in enumerate(texts):
        log.start(f"run-{number}")
        log.fail(f"run-{number}", "charge", ValueError(text))
    log.seal()
    with closing(stored(log, 1)) as database:
        executor = SearchExecutor(database.connection)
        groups = executor.overview("1h", "", {}, log.now_us, **options).problems
        for group in groups:
            query = query_of(group, is_encrypted=False)
            assert counter(log, executor, {})(query) == group.count, query
            assert len(quote_plus(query)) < 8000
    return [(group.count, group.error_text) for group in groups]


def test_frequent_messages_get_groups_and_unique_ones_share_one():
    texts = ["status 429"] * 30 + ["status 503"] * 20 + [f"status {n}" for n in range(25)]

    assert groups_of(texts) == [(30, "status 429"), (25, "status 9"), (20, "status 503")]


def test_each_cause_has_a_group_although_every_message_has_its_own_id():
    gateway = [f"503 from the gateway for order {n}" for n in range(300)]
    declined = [f"card of order {n} was declined" for n in range(20)]

    groups = groups_of([*gateway, *declined, "order 7 has no address", ""])

    assert groups == [(300, gateway[99]), (20, declined[9]), (1, "order 7 has no address"), (1, "")]


@pytest.mark.parametrize("frequent", ["no stock", ""])
def test_messages_that_differ_in_a_name_share_one_group(frequent):
    texts = [f"{name} has no account" for name in "abcdefghijklmnop"]

    assert groups_of([*texts, frequent, frequent]) == [(16, texts[-1]), (2, frequent)]


def test_the_link_of_the_remaining_group_stays_short():
    groups = groups_of([letter * 300 for letter in "一二三四五六七八"])

    assert [count for count, _ in groups] == [5, 1, 1, 1]


def test_a_duration_is_in_the_bin_that_begins_with_it():
    log = ShopLog()
    for duration_us in (40 * 1440 * MINUTE_US, 0, 999, 1000):
        log.start("run")
        log.now_us += duration_us
        log.close("run")
    log.seal()

    (activity,) = overview_of(log).workflows

    assert activity.durations == [2, 1, *[0] * 25, 1]


def steps_of_pages(runs):
    """Return SQLite's steps for the overview, the status and the counts, and the rollups' rows."""

    async def count(query):
        return executor.count(ListRequest(query), {}, log.now_us)

    log = ShopLog()
    log.code = CODE[2]
    log.start("schedule")
    log.code = CODE[0]
    for number in range(runs):
        name = f"run-{number}"
        log.now_us += 300 * MINUTE_US // runs
        log.start(name)
        match number % 4:
            case 0:
                log.fail(name, "charge", ValueError(f"order {number}"))
            case 1:
                log.fail_attempt(name, "charge", ERRORS[0])
                log.park(name, log.now_us + 1)
            case 2:
                log.work(name)
                log.park(name)
            case _:
                log.close(name)
    log.seal()
    with closing(stored(log, 1)) as database:
        executor, steps = SearchExecutor(database.connection, code=CODE), Counter()
        database.connection.set_progress_handler(lambda: steps.update("."), 1)
        overview = executor.overview("1h", "", {}, log.now_us)
        counts = executor.count_statuses("", 1000, {}, log.now_us)
        assert overview.problem_counts == {"held": 0, "retrying": runs / 4, "failed": runs / 4}
        assert counts.states == {"retrying": runs / 4, "waiting": runs / 4}
        assert asyncio.run(_count_runs(count)).open == runs / 2
        executor.code = []
        assert asyncio.run(_count_runs(count)).held == {"no-code": runs / 2 + 1}
        return steps["."], database.connection.execute("SELECT count(*) FROM activity").fetchone()


@pytest.mark.slow
def test_the_pages_take_no_more_steps_with_more_runs():
    (few, few_rows), (many, many_rows) = steps_of_pages(1_200), steps_of_pages(6_000)

    assert many <= 1.01 * few
    assert many_rows <= few_rows < (450,)
