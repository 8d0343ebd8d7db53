"""Count the diagnostics of one engine, remember the recent ones, and decide which are logged.

Any thread may report, and so may a finalizer, so there is no lock. Each change is one operation of
a dictionary. At worst, a race loses a count or logs a line twice.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import Annotated, Final

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from fusee.base.diagnostics.entry import ERROR, WARNING, Code, Diagnostic, Finding
from fusee.base.diagnostics.policy import Policy, entry_of
from fusee.base.durations import HOUR_US, LATEST_US

SUBJECTS_MAX: Final = 10_000
"""For each code. The subject that was logged longest ago is forgotten first."""
CODES_MAX: Final = 500
"""An SDK may send codes that the catalogue lacks. Further ones are logged, but not counted."""
EXAMPLES_MAX: Final = 3
RECENT_MAX: Final = 30


class Tally(msgspec.Struct, frozen=True):
    """The occurrences of one code since its engine opened. It has no text, and so no user data."""

    code: Code
    count: Annotated[int, Meta(ge=0)]
    last_us: Annotated[int, Meta(ge=0, le=LATEST_US)]
    run_keys: Annotated[tuple[str, ...], Meta(max_length=EXAMPLES_MAX)] = ()
    """Some runs that it concerned, the newest first."""


def _merged(tallies: Iterable[Tally]) -> list[Tally]:
    """Return one tally for each code, the most recent first."""
    by_code: dict[str, Tally] = {}
    for one in sorted(tallies, key=_last_us):
        _add(by_code, one)
    return sorted(by_code.values(), key=_last_us, reverse=True)


def _last_us(tally: Tally) -> int:
    return tally.last_us


def _add(by_code: dict[str, Tally], new: Tally) -> None:
    known = by_code.get(new.code, Tally(new.code, 0, 0))
    run_keys = tuple(dict.fromkeys(new.run_keys + known.run_keys))[:EXAMPLES_MAX]
    last_us = max(new.last_us, known.last_us)
    by_code[new.code] = Tally(new.code, new.count + known.count, last_us, run_keys)


class _Lines:
    """What the log has said about one code."""

    def __init__(self) -> None:
        self.logged_us: OrderedDict[int, int] = OrderedDict()
        """By the hash of a subject, when it was logged."""
        self.count = self.until_us = 0
        """How many lines were logged in the hour that ends at `until_us`."""


def _claim_nothing(finding: Finding) -> bool:
    return False


class Tracker:
    """The diagnostics of one engine, or of a process that has none."""

    def __init__(self, policy: Policy, wall_us: Callable[[], int]) -> None:
        self.policy = policy
        self._wall_us = wall_us
        self._tallies: dict[str, Tally] = {}
        self._unsent: dict[str, Tally] = {}
        self._of_workers: dict[str, Tally] = {}
        self._lines: dict[tuple[str, str], _Lines] = {}
        self.claim: Callable[[Finding], bool] = _claim_nothing
        """Takes a finding if the calling code is a turn or a step of this engine."""

    def tallies(self) -> list[Tally]:
        """Return what has been counted, the most recent code first."""
        return _merged(self._tallies.copy().values())

    def recent(self) -> list[Tally]:
        """Return the same for the overview. A server's list includes those of its workers."""
        return _merged([*self.tallies(), *self._of_workers.values()])[:RECENT_MAX]

    def take_opening(self, other: Tracker) -> None:
        """Take over what this engine's settings have caused before its opening."""
        self._lines, other._lines = other._lines | self._lines, {}
        for code in other._tallies.copy():
            if entry_of(code).stops == "opening" and (tally := other._tallies.pop(code, None)):
                _add(self._tallies, tally)

    def take_unsent(self) -> list[Tally]:
        """On a worker: return some of the findings about runs that its server has not got yet."""
        unsent = self._unsent
        return [unsent.pop(code) for code in list(unsent)[:RECENT_MAX]]

    def add_of_worker(self, tallies: Iterable[Tally]) -> None:
        """On a server: take what a worker's `take_unsent` has returned."""
        for tally in tallies:
            if tally.code in self._of_workers or len(self._of_workers) < CODES_MAX:
                _add(self._of_workers, tally)

    def note(self, finding: Finding, policy: Policy | None = None) -> Finding | None:
        """Count a finding, and return its line for the log, or None if it gets none."""
        code, now_us = finding.code, self._wall_us()
        action = (policy or self.policy).action(code, is_strict=finding.is_strict)
        if action == "ignore":
            return None
        if action == "error":
            finding = replace(finding, level=ERROR)
        if code not in self._tallies and len(self._tallies) >= CODES_MAX:
            return finding
        if finding.text and finding.level >= WARNING:
            new = Tally(code, 1, now_us, (finding.run_key,) if finding.run_key else ())
            _add(self._tallies, new)
            if finding.run_key:
                _add(self._unsent, new)
        entry = entry_of(code)
        return self._first_line(entry, finding, now_us) if entry.per else finding

    def _first_line(self, entry: Diagnostic, finding: Finding, now_us: int) -> Finding | None:
        """Apply the rule for "only once"."""
        lines = self._lines.setdefault((entry.code, finding.quota), _Lines())
        owner = {"run": finding.run_key, "workflow": finding.workflow}.get(entry.per)
        subject = hash((owner, finding.subject))
        logged_us = lines.logged_us.get(subject)
        # `abs` allows for a clock that was set back.
        if logged_us is not None and not 0 < entry.again_s * 1e6 <= abs(now_us - logged_us):
            return None
        if not lines.until_us - HOUR_US <= now_us < lines.until_us:
            lines.count, lines.until_us = 0, now_us + HOUR_US
        if finding.text and lines.count >= entry.lines_max:
            return None
        lines.logged_us.pop(subject, None)
        lines.logged_us[subject] = now_us
        if len(lines.logged_us) > SUBJECTS_MAX:
            lines.logged_us.popitem(last=False)
        if not finding.text:
            return None
        lines.count += 1
        if lines.count == entry.lines_max:
            return replace(finding, text=f"{finding.text}\n  {entry.last_line}")
        return finding
