"""The verdict of a deploy check: can this build continue the open runs and the schedules?

These structs are sent to other releases. Only append fields, each with a default.
"""

import shlex
from enum import IntEnum, StrEnum

import msgspec

UNKNOWN_BUILD = "unknown"
"""The name under which an operator accepts a build that has none."""
FAULTS_NAMED_MAX = 5
FAULT_CHARS_MAX = 1_500
FAILED_RUNS_NAMED_MAX = 20
UNREADABLE_MAX = 10_000
"""The most inputs of which the log says that the serving build cannot decode them (DC-16)."""
STARTING_S = 30
"""How long a build that has not passed waits for a process that may be starting (DC-13)."""
CHECKING_S = 60
"""How long it waits in all if a process that may pass is still checking."""


class DeployState(StrEnum):
    """How far a check has come. The values appear in JSON: never rename one."""

    CHECKING = "checking"
    PASSED = "passed"
    FAILED = "failed"
    SKIPPED = "skipped"
    """The build is the one that is serving, or there is nothing to check it with."""
    ACCEPTED = "accepted"
    """An operator has accepted the build."""


class DeployRank(IntEnum):
    """Orders the candidates for work, the best first. A process without a check has passed."""

    PASSED = 0
    CHECKING = 1
    FAILED = 2


class DeployFault(msgspec.Struct, frozen=True):
    """One thing that a build could not continue."""

    subject: str
    """For example "run order-1/1", or "schedule nightly"."""
    reason: str
    """The reason of the hold that would follow, or "differs" if the run would go on wrongly."""
    text: str
    """It names the line of code, if there is one. It never has encrypted data."""


class DeployVerdict(msgspec.Struct, frozen=True):
    """What one process has found out about its own build."""

    state: DeployState
    build: str | None = None
    open_runs: int = 0
    checked_runs: int = 0
    places: int = 0
    """How many combinations of workflow, version and place of waiting the check has found."""
    checked_places: int = 0
    failures: int = 0
    """How many of the checked runs and schedules have failed."""
    failed_runs: tuple[str, ...] = ()
    """The keys of the first of those runs."""
    faults: tuple[DeployFault, ...] = ()
    """The first fault of each of the first places that have any."""
    waits_for: str = ""
    """Why it is still checking, if it is not just replaying. The text names no run."""
    has_skipped_inputs: bool = False
    """Whether it has passed although it may not have read every stored input."""

    @property
    def rank(self) -> DeployRank:
        """Its rank as a candidate for work."""
        if self.state is DeployState.CHECKING:
            return DeployRank.CHECKING
        return DeployRank.FAILED if self.state is DeployState.FAILED else DeployRank.PASSED

    @property
    def coverage(self) -> str:
        """How many runs the check has covered, for people."""
        return (
            f"{self.checked_runs:,} of {self.open_runs:,} open runs, at {self.checked_places:,} of"
            f" {self.places:,} places of waiting"
        )

    @property
    def outcome(self) -> str:
        """The verdict as words that follow the name of the process. They name no run."""
        if self.state is DeployState.CHECKING:
            because = f", because {self.waits_for}" if self.waits_for else ""
            return f"has not finished its deploy check{because}"
        if self.state is DeployState.FAILED:
            what = "run or schedule" if self.failures == 1 else "runs or schedules"
            return f"has failed its deploy check for {self.failures:,} {what}"
        if self.state is DeployState.PASSED:
            skipped = ", but may not have read every stored input" * self.has_skipped_inputs
            return f"has passed its deploy check with {self.coverage}{skipped}"
        if self.state is DeployState.ACCEPTED:
            return "runs a build that an operator has accepted"
        return "needs no deploy check"

    @property
    def advice(self) -> str:
        """The faults and their remedy, on several lines. It ends with a command."""
        lines = [f"{one.subject} ({one.reason}): {one.text}" for one in self.faults]
        if len(self.failed_runs) > 1:
            lines.append(f"The first runs that have failed: {', '.join(self.failed_runs)}")
        lines.append(
            f"The check has covered {self.coverage}. Roll back, or deploy code that keeps the old"
            " version or uses a patch. To deploy this build although it cannot continue them:"
            f" fusee cluster accept-build {shlex.quote(self.build or UNKNOWN_BUILD)}"
        )
        text = "\n".join(lines)
        return "".join(one if one.isprintable() or one == "\n" else "?" for one in text)


def is_within_wait(waited_ns: int, *, is_checking: bool) -> bool:
    """Return whether a build that has not passed must still leave the work to a better one."""
    return waited_ns < (CHECKING_S if is_checking else STARTING_S) * 1_000_000_000


def rank_of(verdict: DeployVerdict | None) -> DeployRank:
    """Return the rank of a process. It has no verdict without the setting, or in older releases."""
    return DeployRank.PASSED if verdict is None else verdict.rank
