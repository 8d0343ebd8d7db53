"""Read the overview, and the counts by state, from the rollups (RU-1).

The rollups do not know which runs are held. Those are taken out of their stored states here, so
that each count equals that of its query (RU-2).
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from fusee.base.durations import instant
from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.list_types import NO_CODE
from fusee.engine.reports.page_types import (
    DURATION_BOUNDS_US,
    Overview,
    Period,
    ProblemGroup,
    StatusCounts,
    WorkflowActivity,
)
from fusee.record.kinds import Status
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.search.resolve import STATE
from fusee.store.rollups import DISMISSED_STATE, STARTED
from fusee.store.rows import decoded
from fusee.store.search.sql import COMPUTED, STATUSES, WHY_HELD, Sql

PAGE_WORKFLOWS = 10
GROUPS_MAX = 30
"""The most groups of problems of each kind, before they are split by message."""
PATTERNS_MAX = 8
"""The most patterns of one type of error that get groups of their own."""
PATTERNS_BYTES_MAX = 2_000
"""Their total size. The link of the remaining group lists them, and must pass a proxy."""
TEXTS_MAX = 3
"""The most messages of one pattern that get groups of their own."""
TEXT_SHARE_MIN = 0.05
"""A rarer message gets none, because it probably names an order or a customer."""

_INTERNAL = ("", SCHEDULE_WORKFLOW)
"""The workflows of the runs that lists leave out."""
_HELD_VERSIONS = """
SELECT runs.workflow, version, iif(state != 'active', state, 'waiting'), reason, count(*)
FROM held CROSS JOIN runs USING (number) LEFT JOIN summaries USING (number) GROUP BY 1, 2, 3, 4
"""
_ACTIVE = f"""
SELECT workflow, count(*) FROM runs INDEXED BY runs_awake
WHERE awake = 1 AND {COMPUTED[STATE]} = 'active' GROUP BY 1
"""
_RETRIES = (
    "SELECT runs.workflow, step, error_type, error_pattern, error_text, count(*) FROM {}"
    " GROUP BY 1, 2, 3, 4, 5"
)
_HELD_RETRIES = _RETRIES.format(
    "held CROSS JOIN summaries USING (number) CROSS JOIN runs USING (number)"
    " WHERE +state = 'retrying'"
)
_ALL_HELD_RETRIES = _RETRIES.format(
    f"summaries CROSS JOIN runs USING (number) WHERE state = 'retrying' AND {WHY_HELD} IS NOT NULL"
)
_GROUPS = """
SELECT workflow, step, iif(?, '', error_type), sum(count) FROM problems
WHERE depth = 0 AND state = ? AND workflow NOT IN (?, ?) GROUP BY 1, 2, 3
"""
_PATTERNS = """
SELECT error_pattern, count FROM problems INDEXED BY patterns_by_count
WHERE depth = 1 AND state = ? AND workflow = ? AND step = ? AND error_type = ?
ORDER BY count DESC, error_pattern DESC LIMIT ?
"""
_TEXTS = """
SELECT error_text, count FROM problems INDEXED BY texts_by_count
WHERE depth = 2 AND state = ? AND workflow = ? AND step = ? AND error_type = ? AND error_pattern = ?
ORDER BY count DESC, error_text DESC LIMIT ?
"""
_ACTIVITY = """
FROM activity WHERE interval_s = ? AND interval IN (SELECT value FROM json_each(?))
AND workflow IN (SELECT value FROM json_each(?)) AND count > 0
"""
_SERIES = f"""
SELECT json_group_array(json_array(workflow, interval, status, total)) FROM (
    SELECT workflow, interval, status, sum(count) AS total {_ACTIVITY}
    GROUP BY interval, workflow, status
)
"""
_DURATIONS = f"""
SELECT json_group_array(json_array(workflow, bin, total)) FROM (
    SELECT workflow, bin, sum(count) AS total {_ACTIVITY} AND status = {Status.COMPLETED:d}
    GROUP BY workflow, bin
)
"""
"""SQLite adds up the rows of `activity`, because more runs fill more of the bins of durations."""
_decode_series = msgspec.json.Decoder(list[tuple[str, int, int, int]]).decode
_decode_durations = msgspec.json.Decoder(list[tuple[str, int, int]]).decode

_Messages = defaultdict[str, Counter[str]]
"""The number of runs by pattern and by message."""


class _Group(NamedTuple):
    workflow: str
    step: str
    error_type: str


class RollupReader:
    """Answers from one snapshot of the store, so use it within one read transaction."""

    def __init__(
        self, execute: Callable[[Sql], list[Any]], code: Sequence[tuple[str, str]] | None
    ) -> None:
        """`execute` provides the tables `held` and `code`, like that of `SearchExecutor`."""
        self._execute = execute
        self._statuses: Counter[tuple[str, int]] = Counter()
        """The runs by workflow and status."""
        stored: Counter[tuple[str, str, str]] = Counter()
        for workflow, version, status, count in execute(Sql("SELECT * FROM totals")):
            opened = count if status == STARTED else -count
            stored[workflow, version, OpenState.WAITING] += opened
            self._statuses[workflow, Status.RUNNING] += opened
            self._statuses[workflow, status] += 0 if status == STARTED else count
        for workflow, version, state, count in execute(Sql("SELECT * FROM state_counts")):
            stored[workflow, version, OpenState.WAITING] -= count
            stored[workflow, version, state] += count

        self._holds: Counter[tuple[str, str]] = Counter()
        """The held runs by workflow and reason."""
        for workflow, version, state, reason, count in execute(Sql(_HELD_VERSIONS)):
            stored[workflow, version, state] -= count
            self._holds[workflow, reason] += count
        self._states: Counter[tuple[str, str]] = Counter()
        """The other open runs by workflow and state. The active ones count as waiting."""
        self._has_retries_without_code = False
        for (workflow, version, state), count in (+stored).items():
            if code is None or (workflow, version) in code:
                self._states[workflow, state] += count
            elif workflow:
                self._holds[workflow, NO_CODE] += count
                self._has_retries_without_code |= state == OpenState.RETRYING

    def workflows(self) -> list[str]:
        """Return the names of the workflows that have runs, in order."""
        return sorted({workflow for workflow, _ in +self._statuses}.difference(_INTERNAL))

    def open_runs(self) -> dict[tuple[str, str | None], int]:
        """Count the open runs by workflow and hold, without those that the engine hides."""
        counts: Counter[tuple[str, str | None]] = Counter()
        for (workflow, reason), count in self._holds.items():
            counts[workflow, reason] += count
        for (workflow, _), count in self._states.items():
            counts[workflow, None] += count
        return {key: count for key, count in counts.items() if key[0]}

    def counts(self, workflow: str | None) -> StatusCounts:
        """Count the runs of one workflow, or all that a list shows (SC-6)."""
        names = self.workflows() if workflow is None else [workflow] if workflow else []
        statuses = _by_kind(self._statuses, names)
        held = _by_kind(self._holds, [*names, SCHEDULE_WORKFLOW] if workflow is None else names)
        states = _by_kind(self._states, names)
        active = sum(count for name, count in self._execute(Sql(_ACTIVE)) if name in names)
        states[OpenState.WAITING] -= active
        states += Counter({OpenState.ACTIVE: active, OpenState.HELD: held.total()})
        return StatusCounts(
            {word: statuses[status] for word, status in STATUSES.items() if statuses[status]},
            dict(held),
            states={str(state): count for state, count in states.items()},
            workflows=self.workflows(),
        )

    def overview(self, period: Period, first: str, now_us: int, *, is_encrypted: bool) -> Overview:
        """Return the problems, and the activity of the workflows from the name `first` on."""
        names = [name for name in self.workflows() if name >= first]
        begin = now_us // (period.interval_s * 1_000_000) - period.intervals + 1
        held = [
            ProblemGroup("held", workflow, count, reason)
            for (workflow, reason), count in sorted(self._holds.items(), key=_largest_first)
        ]
        counts = {"held": self._holds.total()}
        problems = held[:GROUPS_MAX]
        for kind in ("retrying", "failed"):
            counts[kind], groups = self._problems(kind, is_encrypted=is_encrypted)
            problems += groups
        dismissed = self._execute(Sql(_GROUPS, (True, DISMISSED_STATE, *_INTERNAL)))
        return Overview(
            instant(begin * period.interval_s * 1_000_000),
            self._activity(names[:PAGE_WORKFLOWS], period, begin),
            names[PAGE_WORKFLOWS] if len(names) > PAGE_WORKFLOWS else None,
            counts,
            problems,
            is_encrypted,
            paused=_by_kind(self._states, self.workflows())[OpenState.PAUSED],
            dismissed=sum(count for *_, count in dismissed),
            timed_out=_by_kind(self._statuses, self.workflows())[Status.TIMED_OUT],
        )

    def _activity(self, names: list[str], period: Period, begin: int) -> list[WorkflowActivity]:
        intervals = list(range(begin, begin + period.intervals))
        lists = (msgspec.json.encode(one).decode() for one in (intervals, names))
        asked = period.interval_s, *lists
        series: defaultdict[tuple[str, int], list[int]] = defaultdict(lambda: [0] * len(intervals))
        counted_as: dict[int, int] = {Status.TIMED_OUT: Status.FAILED}
        (found,) = self._execute(Sql(_SERIES, asked))
        for workflow, interval, status, count in decoded(_decode_series, found):
            series[workflow, counted_as.get(status, status)][interval - begin] += count
        durations = {name: [0] * (len(DURATION_BOUNDS_US) + 1) for name in names}
        (found,) = self._execute(Sql(_DURATIONS, asked))
        for workflow, duration, count in decoded(_decode_durations, found):
            durations[workflow][duration] = count
        others = (Status.CANCELLED, Status.TERMINATED, Status.CONTINUED)
        return [
            WorkflowActivity(
                name,
                series[name, STARTED],
                series[name, Status.COMPLETED],
                series[name, Status.FAILED],
                sum(sum(series[name, status]) for status in others),
                durations[name],
                self._statuses[name, Status.RUNNING],
            )
            for name in names
        ]

    def _problems(
        self, kind: Literal["retrying", "failed"], *, is_encrypted: bool
    ) -> tuple[int, list[ProblemGroup]]:
        """Return the number of runs that have one kind of problem, and their largest groups."""
        state = kind if kind == "retrying" else ""
        held: defaultdict[_Group, _Messages] = defaultdict(lambda: defaultdict(Counter))
        sizes: Counter[_Group] = Counter()
        for *key, count in self._execute(Sql(_GROUPS, (is_encrypted, state, *_INTERNAL))):
            sizes[_Group(*key)] = count
        if kind == "retrying":
            query = _ALL_HELD_RETRIES if self._has_retries_without_code else _HELD_RETRIES
            for workflow, step, error_type, pattern, text, count in self._execute(Sql(query)):
                group = _Group(workflow, step, "" if is_encrypted else error_type)
                held[group][pattern][text] += count
                sizes[group] -= count
        sizes = +sizes
        groups: list[ProblemGroup] = []
        for group, count in sorted(sizes.items(), key=_largest_first)[:GROUPS_MAX]:
            whole = ProblemGroup(kind, group.workflow, count, "", group.step, group.error_type)
            if group.error_type:
                groups += self._by_pattern(whole, (state, *group), held[group])
            else:
                groups.append(whole)
        return sizes.total(), sorted(groups, key=lambda group: -group.count)

    def _by_pattern(
        self, whole: ProblemGroup, key: tuple[str, ...], held: _Messages
    ) -> Iterator[ProblemGroup]:
        """Split the runs with one type of error: by their commonest patterns, and the rest."""

        def texts_of(pattern: str) -> Counter[str]:
            asked = *key, pattern, TEXTS_MAX + 1 + len(held[pattern])
            return Counter(dict(self._execute(Sql(_TEXTS, asked)))) - held[pattern]

        found = self._execute(Sql(_PATTERNS, (*key, PATTERNS_MAX + 1 + len(held))))
        patterns = +Counter({pattern: count - held[pattern].total() for pattern, count in found})
        own = _with_own_groups(patterns)
        for pattern in own:
            part = replace(whole, count=patterns[pattern], error_pattern=pattern)
            yield from _by_text(part, texts_of(pattern))
        if left := whole.count - sum(patterns[pattern] for pattern in own):
            others = (pattern for pattern, _ in patterns.most_common() if pattern not in own)
            example = next((text for pattern in others for text in texts_of(pattern)), "")
            yield replace(whole, count=left, error_text=example, other_patterns=own)


def _with_own_groups(patterns: Counter[str]) -> list[str]:
    """Choose among the commonest patterns. If there are many, they probably contain names."""
    least = 1 if len(patterns) <= PATTERNS_MAX else 2
    common = [pattern for pattern, count in patterns.most_common(PATTERNS_MAX) if count >= least]
    while sum(len(pattern.encode()) for pattern in common) > PATTERNS_BYTES_MAX:
        common.pop()
    return common


def _by_text(whole: ProblemGroup, texts: Counter[str]) -> Iterator[ProblemGroup]:
    """Split the runs with one pattern: by their frequent messages, and the rest.

    That keeps apart the numbers that are no IDs, such as the statuses 429 and 503.
    """
    least = min(whole.count, max(2, whole.count * TEXT_SHARE_MIN))
    frequent = [
        (text, count)
        for text, count in texts.most_common(TEXTS_MAX)
        # A query cannot select the empty message, and a search field cannot hold a line break.
        if text and text.isprintable() and count >= least
    ]
    for text, count in frequent:
        yield replace(whole, count=count, error_text=text, has_one_text=True, error_pattern=None)
    if left := whole.count - sum(count for _, count in frequent):
        others = [text for text, _ in frequent]
        example = next((text for text, _ in texts.most_common() if text not in others), "")
        yield replace(whole, count=left, error_text=example, other_texts=others)


def _by_kind(counts: Counter[tuple[str, Any]], workflows: list[str]) -> Counter[Any]:
    """Add up the counts of some workflows."""
    wanted = set(workflows)
    added: Counter[Any] = Counter()
    for (workflow, kind), count in counts.items():
        if workflow in wanted:
            added[kind] += count
    return +added


def _largest_first(item: tuple[Any, int]) -> tuple[int, Any]:
    return -item[1], item[0]
