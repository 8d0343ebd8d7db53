"""Follow the copy of the run store and the log that new replicas need, while a command waits.

A new replica acknowledges nothing until it has the whole store, so the primary cannot tell a long
copy from a dead replica. Each replica reports its own part of the work instead (AD-29).

A replica of an earlier release may report no progress. A group that has one needs a long
`--timeout`.
"""

import asyncio
from collections.abc import Coroutine, Iterable, Sequence
from typing import Any

from fusee.admin.status.poll import poll_group
from fusee.admin.status.replies import Reply
from fusee.base.copy_progress import CopyPhase, CopyProgress
from fusee.cli.cluster.handover import note
from fusee.cli.output import visible
from fusee.cli.seed_options import is_on_command_line
from fusee.wire.admin_messages import ReplicaCondition, StatusReply
lazy from fusee.cli.target.group import GroupTarget

STALL_S = 60.0
"""Without `--timeout`, a command waits this long after it has last seen the copy advance."""
POLL_S = 1.0
NOTE_S = 10.0
"""How often a command repeats the note about a phase that goes on."""
TIMEOUT_HELP = "Without this option, the command waits beyond that while a copy advances."
_TEXTS: dict[str, str] = {
    CopyPhase.EXPORT: "is exporting its run store: {done:,} chunks so far",
    CopyPhase.TRANSFER: "is fetching the run store: {done:,} of {total:,} chunks",
    CopyPhase.BUILD: "is building its run store: {done:,} of {total:,} chunks",
    CopyPhase.INDEX: "is indexing its run store",
    CopyPhase.VERIFY: "is verifying its run store: {done:,} of {total:,} chunks",
    CopyPhase.LOG: "is fetching the log: batch {done:,} of {total:,}",
    CopyPhase.NO_SPACE: "waits for space on its disk to copy the run store",
}


class CopyWatch:
    """Prints the progress of the copies in a group, and extends a deadline while they advance."""

    def __init__(self, target: GroupTarget, addresses: Iterable[str], *, extends: bool) -> None:
        """`addresses` are those of the new replicas."""
        self._target, self._extends = target, extends
        self._seeds = (*target.seeds, *addresses)
        self._until_s = 0.0
        self._copies: dict[str, CopyProgress] = {}
        self._lags: dict[str, int] = {}
        """The least number of batches by which each learner has been behind."""
        self._noted: dict[str, tuple[str, float]] = {}
        """The phase of the last note about each replica, and its time."""

    @classmethod
    def of_command(cls, target: GroupTarget, addresses: Iterable[str]) -> CopyWatch:
        """Return the watch of the running command. An explicit `--timeout` is never extended."""
        return cls(target, addresses, extends=not is_on_command_line("timeout_s"))

    @property
    def state(self) -> str:
        """A line for each replica that was copying at the last poll, each after a line feed."""
        return "".join(f"\n{_text_of(name, copy)}" for name, copy in self._copies.items())

    def extended(self, deadline: float) -> float:
        """Return a deadline on the loop's clock, or a later one if a copy has advanced."""
        return max(deadline, self._until_s)

    async def during[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Return the result of `work`, and poll the replicas meanwhile."""
        polling = asyncio.create_task(self._poll())
        try:
            return await work
        finally:
            polling.cancel()
            await asyncio.wait([polling])
            if not polling.cancelled():
                polling.result()

    async def _poll(self) -> None:
        target = self._target
        while True:
            await asyncio.sleep(POLL_S)
            asked = await poll_group(self._seeds, target.tls, target.reply_s)
            self._see([one.report for one in asked if isinstance(one, Reply)])

    def _see(self, reports: Sequence[StatusReply]) -> None:
        now_s = asyncio.get_running_loop().time()
        commit_op = max((one.commit_op for one in reports), default=0)
        has_advanced = False
        for report in reports:
            name, copy = report.name, report.copy
            if copy is None and report.status == ReplicaCondition.LEARNER:
                # Under load its log always grows, so only a smaller lag counts.
                lag = commit_op - report.durable_op
                has_advanced |= lag < self._lags.setdefault(name, lag)
                self._lags[name] = min(lag, self._lags[name])
            has_advanced |= copy != self._copies.pop(name, None)
            if copy is not None:
                self._copies[name] = copy
                phase, noted_s = self._noted.get(name, ("", 0.0))
                if phase != copy.phase or now_s - noted_s >= NOTE_S:
                    self._noted[name] = copy.phase, now_s
                    note(_text_of(name, copy))
        if has_advanced and self._extends:
            self._until_s = now_s + STALL_S


def _text_of(name: str, copy: CopyProgress) -> str:
    text = _TEXTS.get(copy.phase, "is copying").format(done=copy.done, total=copy.total)
    return f"{visible(name)} {text}"
