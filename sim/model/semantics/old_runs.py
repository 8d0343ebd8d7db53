"""The rules for a seed that begins at an old format level.

Before the upgrade, the engine may refuse a feature that the level lacks, and the refused call has
no effect. After it, every feature works, also on a run that keeps the old level.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.model.semantics.events import Called, require

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.model.semantics.events import Request
    from sim.model.semantics.run import RunModel
    from sim.model.semantics.system import SystemModel

REFUSAL: Final = "UpgradeRequired"
FEATURES_LEVEL: Final = 4
"""The level that has added children, completions, updates, resets and the control of runs."""
FORKS_LEVEL: Final = 5
"""The level that has added forks, and fresh time limits for resets."""
LAST_OLD_LEVEL: Final = 5
LATER_OPERATIONS: Final = ("child", "cancel", "completion")
_FIRST_CALLS: Final = ("start", "signal", "query", "describe", "result", "delete")
MARKS: Final = (
    *(f"old:level-{level}" for level in range(1, LAST_OLD_LEVEL + 1)),
    *(f"old:{name}" for name in ("refusal", "update", "cancel", "reset", "later-call")),
)


class LaterCalls:
    """Decides which children, cancellations and completions a run below level 4 is refused.

    The moment of the upgrade decides that, so the journal tells: the engine refuses each such call
    that precedes the first recorded one (J-12).
    """

    def __init__(self, run: RunModel) -> None:
        self.refused_turns: list[int] = []
        """The turns with a refusal, as indexes into the run's states."""
        self._run = run
        self._is_allowed = run.started.level >= FEATURES_LEVEL

    def allows(self, name: str, unrecorded: int) -> bool:
        """Return whether the code may make a call that follows so many unrecorded ones."""
        run = self._run
        if not self._is_allowed:
            first = next(_later_calls(run), None)
            position = len(run.operations) + len(run.updates) + unrecorded + 1
            self._is_allowed = first is not None and first.name == name
            # Only the name of a cancellation may occur twice in a program.
            if first is not None and name.startswith("cancel"):
                self._is_allowed &= position >= first.position
        if not self._is_allowed:
            self.refused_turns.append(len(run.states))
        return self._is_allowed


def _later_calls(run: RunModel) -> Iterator[Called]:
    calls = (event for event in run.events if isinstance(event, Called))
    return (call for call in calls if call.name.partition(" ")[0] in LATER_OPERATIONS)


def is_refused(request: Request) -> bool:
    """Return whether the reply to a request says that it needs an upgrade."""
    return request.reply is not None and request.reply.error == REFUSAL


def check_upgrade(system: SystemModel, level: int, done_index: int, done_us: int) -> None:
    """Check the refusals of a seed that began at `level` and was upgraded by `done_index`."""
    others = {request.name for request in system.requests if not is_refused(request)}
    for request in filter(is_refused, system.requests):
        is_lacking = level < FEATURES_LEVEL and _is_later(request)
        is_lacking |= level < FORKS_LEVEL and (request.kind == "fork" or _renews(system, request))
        require(is_lacking, f"level {level} has the feature of {request}")
        require(request.first_index <= done_index, f"{request} comes after the upgrade")
        has_effect = request.name in system.effects and request.name not in others
        require(not has_effect, f"{request} has taken effect")
    for run in system.runs.values():
        is_new = run.started.index > done_index and run.started.at_us > done_us and not run.reset
        require(not is_new or run.started.level > level, f"{run.key} starts at the old level")
        copied_index = run.copy_end.index if run.copy_end else 0
        for turn in run.later_calls.refused_turns:
            for index, _ in run.states[turn : turn + 1]:
                is_early = index <= max(done_index, copied_index) or (
                    run.reset and not run.copy_end
                )
                require(is_early, f"{run.key} is refused a call at {index}, after the upgrade")


def _is_later(request: Request) -> bool:
    """Return whether a request uses a feature of level 4."""
    has_option = any(request.options.get(name) for name in ("delay_us", "timeout_us", "start"))
    replaces = request.options.get("on_conflict") == "terminate_existing"
    return request.kind not in _FIRST_CALLS or has_option or replaces


def _renews(system: SystemModel, request: Request) -> bool:
    """Return whether a request may give a run a fresh time limit, which needs level 5."""
    has_limit = any(run.control.deadline_us for run in system.by_id[request.workflow_id])
    return request.kind in ("reset", "retry") and has_limit


def marks_of(system: SystemModel, level: int, done_index: int) -> Iterator[str]:
    """Yield a mark for each feature that a run of the old level has used after the upgrade."""
    if any(map(is_refused, system.requests)):
        yield "old:refusal"
    for run in system.runs.values():
        if run.started.level == level and run.status_at(done_index) == "running":
            yield f"old:level-{level}"
            uses = {
                "update": run.updates,
                "cancel": run.control.cancellation(),
                "reset": run.reset,
                "later-call": level < FEATURES_LEVEL and any(_later_calls(run)),
            }
            yield from (f"old:{name}" for name, is_used in uses.items() if is_used)
