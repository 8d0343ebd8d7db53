"""The grace period of running steps, for every command that ends an epoch."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.status.poll import MEMBER_S, ask
from fusee.base.limits import HANDOVER_SETTLE_S
from fusee.cli.cluster.handover import cut_off_rows, interruption_lines, note
from fusee.wire.admin_messages import Replaced, RequestRefusal

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.admin.status.group_view import GroupView
    from fusee.cli.target.group import GroupTarget
    from fusee.wire.admin_messages import Answer, EpochChange, InterruptedStep

FIRST_LEVEL_WITH_GRACE = 6
"""A release that reads only earlier format levels ends an epoch at once, and reports no step."""


class StepGrace:
    """Sends one command's requests to change the epoch, and reports the steps that they cut off."""

    def __init__(self, grace_s: float, say: Callable[[str], object] = note) -> None:
        """`say` gets each line of the report, at once, because the command may still fail."""
        self._say = say
        self._grace_s = grace_s
        self._cut_off: list[InterruptedStep] = []

    @property
    def extra_s(self) -> float:
        """How much longer than its timeout the command may take, because steps finish (HO-6)."""
        return self._grace_s + 2 * HANDOVER_SETTLE_S

    async def ask(self, target: GroupTarget, view: GroupView, question: EpochChange) -> Answer:
        """Send a request to the primary of `view`, and report what it has interrupted.

        Raises `NoAnswer`.
        """
        assert view.primary is not None
        primary = view.replicas[view.primary.slot]
        question = replace(question, grace_ms=round(self._grace_s * 1000))
        answer_s = question.within_ms / 1000 + self.extra_s + MEMBER_S
        answer = await ask(primary.address, question, target.tls, answer_s)
        if isinstance(answer, Replaced | RequestRefusal):
            self._cut_off += answer.cut_off
            for line in interruption_lines(primary.name, answer.cut_off, answer.note):
                self._say(line)
        if isinstance(answer, Replaced) and (primary.readable_level or 0) < FIRST_LEVEL_WITH_GRACE:
            self._say(f"{primary.name} runs an older release, so its running steps will run again")
        return answer

    def rows(self) -> list[dict[str, str]]:
        """Return the field `cut_off` of the command's JSON."""
        return cut_off_rows(self._cut_off)
