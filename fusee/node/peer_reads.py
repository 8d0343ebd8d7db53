"""Read the log for lagging peers without delaying the node's thread (PG-3)."""

from collections.abc import Callable, Sequence
from functools import partial

lazy from fusee.log.batch import Batch
lazy from fusee.node.storage import GroupStorage
lazy from fusee.vr.ready import ReadLog

type Schedule = Callable[[Callable[[], None]], object]


def _at_once(work: Callable[[], None]) -> None:
    work()


class PeerReads:
    """The reads in progress: for each peer, at most one of a range and one of single batches."""

    def __init__(
        self,
        storage: GroupStorage,
        on_read: Callable[[ReadLog, Sequence[Batch]], None],
        on_failure: Callable[[BaseException], None],
    ) -> None:
        """Both callbacks run on the node's thread. Until `run_on`, so do the reads."""
        self._storage = storage
        self._on_read = on_read
        self._on_failure = on_failure
        self._run: Schedule = _at_once
        self._wake: Schedule = _at_once
        self._busy: set[tuple[int, bool]] = set()

    def run_on(self, run: Schedule, wake: Schedule) -> None:
        """`run` schedules a call on another thread, and `wake` on the node's."""
        self._run, self._wake = run, wake

    def start(self, asked: ReadLog) -> None:
        """Begin a read, unless the peer still waits for one. It then repeats its request."""
        if (key := _key_of(asked)) not in self._busy:
            self._busy.add(key)
            self._run(partial(self._work, asked, self._storage.plan_read(asked)))

    def _work(self, asked: ReadLog, read: Callable[[], Sequence[Batch]]) -> None:
        try:
            found = read()
        except BaseException as error:
            self._wake(partial(self._on_failure, error))
        else:
            self._wake(partial(self._finish, asked, found))

    def _finish(self, asked: ReadLog, found: Sequence[Batch]) -> None:
        self._busy.discard(_key_of(asked))
        self._on_read(asked, found)


def _key_of(asked: ReadLog) -> tuple[int, bool]:
    return asked.to, asked.after is None
