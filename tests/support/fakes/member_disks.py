"""In-memory disks for nodes under test, whose writes finish at once, finish late or fail."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import takewhile

from msgspec.structs import replace

from fusee.log.batch import Batch
from fusee.log.superblock import BatchId
from fusee.vr.ready import Duty, ReadLog, Write
from fusee.vr.state import Limits, ProtocolTiming, ReplicaState
from sim.protocol.disk import MemberDisk
from tests.support.groups.timings import SHORTEST

OnDone = Callable[[BaseException | None], None]


class DiskStorage:
    """Implements `node.storage.GroupStorage` over the disk that the simulator has.

    `later` is how a duty ends: called with a function, it calls that some time. By default a
    duty ends while it is submitted.
    """

    def __init__(
        self,
        disk: MemberDisk | None = None,
        later: Callable[[Callable[[], None]], object] | None = None,
    ) -> None:
        self.disk = disk or MemberDisk()
        self.disk.boot()
        self.fails: BaseException | None = None
        """What the next duties end with."""
        self.submitted: list[Duty] = []
        self._later = later
        self._sealed = 0

    def state(self, slot: int, members: int, timing: ProtocolTiming | None = None) -> ReplicaState:
        """What this disk says when it is opened."""
        state = self.disk.replica_state(slot, members, Limits())
        # What is derived of the timing is derived again.
        return replace(state, timing=timing or SHORTEST, silence_ns=0, quorum_ns=0)

    def submit(self, duty: Duty, on_done: OnDone) -> None:
        self.submitted.append(duty)

        def end() -> None:
            if self.fails is None:
                self.disk.apply(duty)
            on_done(self.fails)

        if self._later is None:
            end()
        else:
            self._later(end)

    def plan_read(self, asked: ReadLog) -> Callable[[], Sequence[Batch]]:
        found = self.disk.read(asked)
        return lambda: found

    def batches(self, from_op: int, until_op: int, bytes_max: int) -> Sequence[Batch]:
        ops = range(from_op, until_op + 1)
        found = list(takewhile(lambda batch: batch is not None, map(self.disk.whole, ops)))
        return found[: max(1, bytes_max // 1024)]

    def scrub_from(self, from_op: int) -> tuple[int, BatchId | None]:
        return self.disk.scrub_from(from_op)

    @property
    def wants_seal(self) -> bool:
        return self._sealed < len(self.disk.frames)

    def submit_seal(self, on_done: OnDone) -> None:
        self._sealed = len(self.disk.frames)
        on_done(self.fails)

    @property
    def writes(self) -> list[int]:
        """Ops whose writing was asked for."""
        writes = [duty for duty in self.submitted if isinstance(duty, Write)]
        return [batch.op for write in writes for batch in write.batches]
