"""The run table: find a run in memory, or else in the run store.

A workflow ID has at most one open run. Its ordinals rise by one and are never reused, so nothing
left over from run n can affect run n+1 (ID-1).

Memory holds the runs whose code is loaded, and those whose last groups the store has not applied
yet (RS-2). Every other run is read from the store on demand.
"""

from collections import deque
from collections.abc import Callable, Container, Iterator
from math import inf

from fusee.base.checksum import shard_of
from fusee.base.ids import Ordinal, ShardId
from fusee.engine.runs.run_index import NothingStored, RunIndex, StoredRun
from fusee.engine.runs.run_state import FinishedRun, Hold, RunState
from fusee.engine.timers import PARKED_POSITION, TimerKey
from fusee.record.encryption.turns import TurnCodec
from fusee.record.group import encode_journal, split_journal
from fusee.record.kinds import Started, Status
lazy from fusee.engine.streams.tail import ItemTail
lazy from fusee.record.items import StreamTotals

PAGE_RUNS = 200
"""How many stored runs `RunTable.all` reads at a time."""
LIMITS_ID = "  "
"""The ID of the run that stores the changes of limits. It is blank, so no user can choose it."""
LEASES_ID = "   "
"""The ID of the run that stores a server's leases."""
RATES_ID = "    "
"""The ID of the runs that store the use of rate limits."""
NAMESPACE_ID = "     "
"""The ID of the run that stores the namespace of transactional steps."""
WAITING_CALLS_ID, REFUSED_CALLS_ID = "      ", "       "
"""The IDs of the runs that hold a server's stored calls."""
QUEUES_ID = " " * 9
"""The ID of the run that stores the settings of the queues."""
AUDIT_IDS = " " * 10, " " * 11, " " * 12, " " * 16
DELETIONS_ID, SCHEDULE_CHANGES_ID, SETTING_CHANGES_ID, DISMISSALS_ID = AUDIT_IDS
"""The IDs of the runs that hold the audit trail."""
CLOCK_ID = " " * 20
"""The ID of the run that stores the corrections of group time."""
SERVED_ID = " " * 21
"""The ID of the run that stores which builds have served last."""
FLEETS_ID = " " * 22
"""The ID of the run that stores a server's fleets."""
HIDDEN_IDS = (
    FLEETS_ID,
    SERVED_ID,
    *AUDIT_IDS,
    CLOCK_ID,
    QUEUES_ID,
    LIMITS_ID,
    LEASES_ID,
    RATES_ID,
    NAMESPACE_ID,
    WAITING_CALLS_ID,
    REFUSED_CALLS_ID,
)
"""Lists, counts and exports leave out the runs of these IDs; see `engine.hidden_runs`."""
ENCRYPTION_MARKER = "\0encryption"
"""The ID of the deleted run that says that a directory uses encryption. No user can choose it."""


class DamagedTable(Exception):
    """The log holds groups that contradict each other: a bug of an earlier build."""


class RunTable:
    """Runs by workflow ID: the newest run of each, and the finished ones before it."""

    __slots__ = (
        "_absent",
        "_gone",
        "_gone_ops",
        "_holds",
        "_is_encrypted",
        "_latest",
        "_leaving",
        "_older",
        "_requests",
        "_superseded",
        "awaited",
        "codec",
        "index",
        "looked_up",
        "on_dropped",
        "on_recalled",
        "on_released",
        "open_count",
        "remembered",
        "sending",
        "shard_count",
        "tail",
    )

    def __init__(self, shard_count: int, index: RunIndex | None = None) -> None:
        self.shard_count = shard_count
        self.index: RunIndex = index or NothingStored()
        self.open_count = self.index.open_count
        self.codec = TurnCodec()
        """Encrypts and decrypts the turns of all runs."""
        self._is_encrypted: bool | None = None
        self.on_recalled: Callable[[RunState], None] = _ignore_run
        """Called when an open run is read from the store into memory."""
        self.on_released: Callable[[RunState], None] = _ignore_run
        """Called when an open run leaves memory."""
        self.on_dropped: Callable[[str], None] | None = None
        """Called with an ID when the table starts to rely on the index for a change of its runs."""
        self.looked_up: Container[str] = ()
        """The IDs for which a worker's index awaits an answer. Their runs stay in memory (WK-2)."""
        self.awaited: dict[tuple[str, int], list[Callable[[RunState], None]]] = {}
        """Callbacks that wait for the end of an open run, whether or not it is in memory."""
        self.sending: dict[tuple[str, int], RunState | None] = {}
        """The closed runs whose outboxes still have messages (OB-4), each with the object that
        takes its turns, if this reign has queued one."""
        self.tail: ItemTail | None = None
        """The committed items of streams that the store lacks. Made by `open_tail`."""
        self._latest: dict[str, RunState | FinishedRun] = {}
        self.remembered: Callable[[str], RunState | FinishedRun | None] = self._latest.get
        """Returns the newest run of an ID if it is in memory. A server calls it for each group."""
        self._older: dict[tuple[str, int], RunState | FinishedRun] = {}
        self._requests: dict[tuple[str, bytes], dict[Ordinal, None]] = {}
        """By ID and request ID, the older runs that the request started or that continue those,
        oldest first. All are kept, because any of them may be deleted.
        """
        self._leaving: deque[tuple[int, FinishedRun]] = deque()
        """Finished runs, each with the batch that the store must apply before it may leave memory.
        """
        self._absent = "", 0
        """The last ID that was looked up and has no newest run (it is unused, or that run was
        deleted), with its last ordinal. This is a cache: a start looks its ID up several times.
        """
        self._holds: dict[tuple[str, int], str] = {}
        """By ID and ordinal, why each open run is held."""
        self._gone: dict[str, dict[int, bytes | None]] = {}
        """By ID, the runs that were deleted and that the store may still have. A run that was in
        memory has the request ID that the store will remember."""
        self._gone_ops: deque[tuple[int, str, int]] = deque()
        """For each entry of `_gone`, the batch that the store must apply before it may be dropped.
        """
        self._superseded: set[tuple[str, int]] = set()
        """The runs whose reset or retry is in `_gone`. The store may not have marked them yet."""

    def switch_store(self, index: RunIndex) -> None:
        """Forget all runs, because another replica's store has replaced this one's."""
        self.index = index
        self.open_count = index.open_count
        for known in (self._latest, self._older, self._requests, self._gone, self.sending):
            known.clear()
        if self.tail is not None:
            self.tail.runs.clear()
        self._holds.clear()
        self._leaving.clear()
        self._gone_ops.clear()
        self._superseded.clear()
        self._absent = "", 0
        self._is_encrypted = None

    @property
    def is_encrypted(self) -> bool:
        """Whether the directory's encryption marker is committed (EN-4)."""
        if self._is_encrypted is None:
            self._is_encrypted = self.index.last_ordinal(ENCRYPTION_MARKER) > 0
        return self._is_encrypted

    @is_encrypted.setter
    def is_encrypted(self, is_encrypted: bool) -> None:
        self._is_encrypted = is_encrypted

    # ------------------------------------------------------------ finding

    def latest(self, workflow_id: str) -> RunState | FinishedRun | None:
        """Return the newest run of an ID, None when the ID was never used or that run is gone."""
        found = self._latest.get(workflow_id)
        if found is not None or workflow_id == self._absent[0]:
            return found
        # Most IDs that are not in memory are new, and need only this one look-up.
        last = self.index.last_ordinal(workflow_id)
        stored = self.index.find(workflow_id) if last else None
        gone = self.last_gone(workflow_id) if self._gone else 0
        if stored is None or stored.ordinal <= gone:
            self._absent = workflow_id, max(gone, last)
            return None
        return self._recall(stored)

    def latest_open(self, workflow_id: str) -> RunState | None:
        """Return the open run of an ID, or None. This never reads the journal of a closed run."""
        found = self._latest.get(workflow_id)
        if found is None:
            last = self.index.last_ordinal(workflow_id)
            row = self.index.row(workflow_id, last) if last else None
            found = None if row is None or row.status else self.latest(workflow_id)
        return found if isinstance(found, RunState) and found.closed_status is None else None

    def last_ordinal(self, workflow_id: str) -> int:
        """Return the ordinal of the newest run that an ID ever had, deleted ones included; or 0."""
        latest = self.latest(workflow_id)
        return self._absent[1] if latest is None else latest.ordinal

    def forget_ended(self, workflow_id: str, last_ordinal: int) -> None:
        """Drop what a worker knows of an ID without an open run. Another fleet may have used it."""
        self._absent = "", 0
        run = self._latest.get(workflow_id)
        if type(run) is FinishedRun and run.ordinal < last_ordinal:
            self._drop(run)

    def note_unused(self, workflow_id: str) -> None:
        """Spare the next `add` its look-up, because the caller knows that the ID was never used."""
        self._absent = workflow_id, 0

    def find(self, workflow_id: str, ordinal: int | None = None) -> RunState | FinishedRun | None:
        """Return one run of an ID, the newest when no ordinal is given."""
        if ordinal is None:
            return self.latest(workflow_id)
        latest = self._latest.get(workflow_id)
        if latest is not None and latest.ordinal == ordinal:
            return latest
        older = self._older.get((workflow_id, ordinal))
        if older is not None:
            return older
        if self.is_gone(workflow_id, ordinal):
            return None
        stored = self.index.find(workflow_id, ordinal)
        return None if stored is None else self._recall(stored)

    def is_gone(self, workflow_id: str, ordinal: int) -> bool:
        """Whether a run was deleted that the store may still have."""
        return ordinal in self._gone.get(workflow_id, ())

    def gone_runs(self) -> list[tuple[str, int]]:
        """Return the ID and ordinal of each run for which `is_gone` holds."""
        return [(workflow_id, ordinal) for _, workflow_id, ordinal in self._gone_ops]

    def last_gone(self, workflow_id: str) -> int:
        """Return the highest ordinal of an ID for which `is_gone` holds, or 0."""
        return max(self._gone.get(workflow_id, ()), default=0)

    def follow(self, workflow_id: str, ordinal: int | None) -> RunState | FinishedRun | None:
        """Return the run that a handle refers to: the newest of its chain (CN-4)."""
        found = self.find(workflow_id, ordinal)
        if ordinal is None or (found is not None and found.closed_status is None):
            return found
        is_end = found is not None and found.closed_status is not Status.CONTINUED
        if is_end and ordinal == self.last_ordinal(workflow_id):
            return found  # Otherwise a reset or a retry may have continued it.
        return self.end_of_chain(workflow_id, ordinal)

    def end_of_chain(self, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
        """Return the last run of a run's chain, or None if that may be gone."""
        run = self.newest_of_chain(workflow_id, ordinal)
        return None if run and self.may_go_on(workflow_id, run.ordinal, run.closed_status) else run

    def chain_after(self, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
        """Return the last run of a chain that begins right after a run, which may be gone."""
        run = self.end_of_chain(workflow_id, ordinal + 1)
        return run if run is not None and run.first_ordinal > ordinal else None

    def may_go_on(self, workflow_id: str, ordinal: int, status: int | None) -> bool:
        """Whether a run has continued as new, or the run of its reset or retry is gone (CN-4)."""
        if not status or status == Status.CONTINUED:
            return bool(status)
        is_last = ordinal >= self.peek_last_ordinal(workflow_id)
        if is_last or self.committed_status(workflow_id, ordinal + 1) is not None:
            return False
        if self.is_superseded(workflow_id, ordinal):
            return True
        # A deletion below format level 6 leaves no mark, so only the reason shows the reset.
        run = self.peek(workflow_id, ordinal) if status == Status.TERMINATED else None
        return run is not None and run.closed().reason in reset_reasons(ordinal)

    def is_superseded(self, workflow_id: str, ordinal: int) -> bool:
        """Whether the deletion of the next run has recorded that it was a reset or a retry."""
        if (workflow_id, ordinal) in self._superseded:
            return True
        row = self.index.row(workflow_id, ordinal)
        return row is not None and row.is_superseded

    def newest_of_chain(self, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
        """Return the newest kept run among a run and those that continue it."""
        # Binary search, starting at the newest: a later run never has an earlier chain start.
        low, high, newest = max(ordinal, 1), self.last_ordinal(workflow_id), None
        middle = high
        while low <= high:
            found = self.newest_between(workflow_id, low, middle)
            if found is not None and found.first_ordinal > ordinal:
                high = found.first_ordinal - 1
            else:
                low, newest = middle + 1, found or newest
            middle = (low + high) // 2
        return newest

    def newest_between(
        self, workflow_id: str, first: int, last: int
    ) -> RunState | FinishedRun | None:
        """Return the newest run between two ordinals that is kept."""
        while last >= first:
            found = self.find(workflow_id, last)
            if found is not None:
                return found
            last = self._kept_before(workflow_id, last)
        return None

    def _kept_before(self, workflow_id: str, ordinal: int) -> int:
        """Return the next ordinal to try below a deleted run, skipping any other deleted ones."""
        older = [one for of, one in self._older if of == workflow_id and one < ordinal]
        return max([self.index.kept_ordinal(workflow_id, ordinal - 1), *older])

    def waiting_for(self, key: TimerKey) -> RunState | None:
        """Return the run of a timer, or None if the run has since replaced or disarmed it."""
        if key.position == PARKED_POSITION:
            run = self.find(key.workflow_id, key.ordinal)
        else:
            run = self._latest.get(key.workflow_id)  # Only a run in memory has other timers.
        return run if isinstance(run, RunState) and run.timers.get(key.position) == key else None

    def open_run(self, workflow_id: str, ordinal: int) -> RunState:
        """Return the open run that a recovered group belongs to. Raises `DamagedTable`."""
        run = self._latest.get(workflow_id) or self.latest(workflow_id)
        if type(run) is not RunState or run.ordinal != ordinal or run.closed_status is not None:
            raise DamagedTable(f"the log has records of {workflow_id}/{ordinal}, which is not open")
        return run

    def of_request(self, workflow_id: str, request_id: bytes) -> RunState | FinishedRun | None:
        """Return the run of an ID that a request started, even if later runs exist."""
        latest = self.latest(workflow_id)
        if latest is None:
            if not self.last_ordinal(workflow_id):
                return None
        elif latest.facts().request_id == request_id:
            return latest
        chain = self._requests.get((workflow_id, request_id))
        if chain is None:
            gone = self._gone.get(workflow_id, ())
            known = self.index.ordinal_of(workflow_id, request_id, gone)
            return None if known is None else self.find(workflow_id, known)
        return self._older[workflow_id, next(reversed(chain))]

    def deleted_ordinal(self, workflow_id: str, request_id: bytes) -> int:
        """Return a deleted run that a request started, or 0. Ask `of_request` first (ID-5)."""
        if gone := self._gone.get(workflow_id):
            # The store may not have seen the run at all, or not yet its deletion.
            for ordinal, known in gone.items():
                if known == request_id:
                    return ordinal
            kept = self.index.ordinal_of(workflow_id, request_id)
            stored = None if kept is None else self.index.find(workflow_id, kept)
            if stored is not None and _remembered_request(_copy(stored, self)):
                return stored.ordinal
        return self.index.deleted_ordinal(workflow_id, request_id)

    def _recall(self, stored: StoredRun) -> RunState | FinishedRun:
        """Return a stored run. An open one stays in memory from now on, because it may change."""
        ordinal = Ordinal(stored.ordinal)
        if stored.closed_status is not None:
            return FinishedRun(
                stored.workflow_id,
                ordinal,
                stored.workflow,
                stored.closed_status,
                stored.journal,
                self.codec,
            )
        shard = ShardId(shard_of(stored.workflow_id, self.shard_count))
        run = RunState(stored.workflow_id, ordinal, shard, None, self.codec)
        run.groups.extend(split_journal(stored.journal))
        run.streams = stored.streams
        run.read_parked()
        if run.is_parked and (due_us := run.parked().due_us):
            run.set_timer(TimerKey(due_us, shard, run.workflow_id, ordinal, PARKED_POSITION))
        self._latest[stored.workflow_id] = run
        self.on_recalled(run)
        return run

    # ------------------------------------------------------------ looking without loading

    def _in_memory(self, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
        run = self._latest.get(workflow_id)
        if run is None or run.ordinal != ordinal:
            return self._older.get((workflow_id, ordinal))
        return run

    def committed_status(self, workflow_id: str, ordinal: int) -> int | None:
        """Return the status of a run, in which only a committed end counts; None if it is not kept.

        This reads no journal.
        """
        run = self._in_memory(workflow_id, ordinal)
        if run is not None:
            return run.closed_status if type(run) is FinishedRun else Status.RUNNING
        row = None if self.is_gone(workflow_id, ordinal) else self.index.row(workflow_id, ordinal)
        return None if row is None else row.status

    def peek_last_ordinal(self, workflow_id: str) -> int:
        """Like `last_ordinal`, but read no journal."""
        if (run := self._latest.get(workflow_id)) is not None:
            return run.ordinal
        return max(self.index.last_ordinal(workflow_id), self.last_gone(workflow_id))

    def peek(self, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
        """Like `find`, but a stored run stays out of memory: the result is a copy for reading."""
        run = self._in_memory(workflow_id, ordinal)
        if run is not None or self.is_gone(workflow_id, ordinal):
            return run
        stored = self.index.find(workflow_id, ordinal)
        return None if stored is None else _copy(stored, self)

    # ------------------------------------------------------------ streams

    def open_tail(self) -> ItemTail:
        """Return `tail`, which the first item or the first reader makes."""
        if self.tail is None:
            self.tail = ItemTail(self.stream_totals)
        return self.tail

    def stream_totals(self, workflow_id: str, ordinal: int) -> StreamTotals | None:
        """Return the totals of a run's committed items; None if it has none, and on a worker."""
        if self.tail is not None and (tail := self.tail.find(workflow_id, ordinal)) is not None:
            return tail.totals
        items = self.index.items
        return None if items is None else items.totals(workflow_id, ordinal)

    # ------------------------------------------------------------ iterating

    def in_memory(self) -> Iterator[RunState | FinishedRun]:
        """Iterate over the runs in memory, in order of first use of their ID."""
        yield from self._latest.values()
        yield from self._older.values()

    def open_runs(self) -> list[RunState]:
        """Return the open runs that are in memory, in order of first use of their ID."""
        runs = self._latest.values()
        return [run for run in runs if isinstance(run, RunState) and run.closed_status is None]

    def hold_reasons(self) -> dict[tuple[str, int], str]:
        """Return why each open run is held, by ID and ordinal. This does not look at any run."""
        return self._holds.copy()

    def all(self) -> Iterator[RunState | FinishedRun]:
        """Iterate over all users' runs: first copies of the stored ones, then those in memory."""
        in_memory = [run for run in self.in_memory() if run.workflow_id not in HIDDEN_IDS]
        known: set[tuple[str, int]] = {(run.workflow_id, run.ordinal) for run in in_memory}
        number = 0
        while page := self.index.page(number, PAGE_RUNS):
            number = page[-1][0]
            for _, stored in page:
                key = stored.workflow_id, stored.ordinal
                if key not in known and key[0] not in HIDDEN_IDS and not self.is_gone(*key):
                    yield _copy(stored, self)
        yield from in_memory

    # ------------------------------------------------------------ changes

    def add(self, workflow_id: str, started: Started | None) -> RunState:
        """Begin the next run of an ID; the one before it must have closed."""
        before = None if workflow_id == self._absent[0] else self.latest(workflow_id)
        if before is None:
            ordinal = self._absent[1] + 1
        else:
            assert not (isinstance(before, RunState) and before.is_open), "two open runs of one ID"
            ordinal = before.ordinal + 1
            if self._latest.get(workflow_id) is before:
                self._older[workflow_id, before.ordinal] = before
                chain = self._requests.setdefault((workflow_id, before.facts().request_id), {})
                chain[before.ordinal] = None
        shard = ShardId(shard_of(workflow_id, self.shard_count))
        run = self._latest[workflow_id] = RunState(
            workflow_id, Ordinal(ordinal), shard, started, self.codec
        )
        self._absent = "", 0
        self.open_count += 1
        return run

    def close(self, run: RunState, status: Status) -> None:
        """Note that a run has ended; it stays a `RunState` until its end is committed."""
        assert run.closed_status is None
        run.closed_status = status
        self.open_count -= 1
        if self._holds:
            self._forget_hold(run)

    def hold(self, run: RunState, held: Hold) -> None:
        """Note that a run is held."""
        run.held = held
        if run.is_open and self._latest.get(run.workflow_id) is run:
            self._holds[run.workflow_id, run.ordinal] = held.reason

    def end_hold(self, run: RunState) -> None:
        """Note that a run is not held."""
        run.held = None
        self._forget_hold(run)

    def _forget_hold(self, run: RunState) -> None:
        if self._latest.get(run.workflow_id) is run:
            self._holds.pop((run.workflow_id, run.ordinal), None)

    def undo_close(self, run: RunState) -> None:
        """Reopen a run whose end was not committed."""
        assert run.closed_status is not None
        run.closed_status = run.end = None
        self.open_count += 1
        if run.held is not None:
            self.hold(run, run.held)

    def undo_start(self, run: RunState) -> None:
        """Remove a run whose start was not committed. Its ordinal and request ID are free again."""
        workflow_id = run.workflow_id
        assert run.is_open
        assert self._latest.get(workflow_id) is run, "the newest goes first"
        self.open_count -= 1
        self._forget_hold(run)
        before = self._older.pop((workflow_id, run.ordinal - 1), None)
        if before is None:
            del self._latest[workflow_id]  # There is no earlier run, or only the store has it.
            return
        self._latest[workflow_id] = before
        self._forget_request(before)

    def compact(self, run: RunState, op: int) -> FinishedRun:
        """Replace a closed run by its compact form, which refers to no coroutine, loop or context.

        `op` is the batch that committed its end, or a later one. The run leaves memory once the
        store has applied that batch.
        """
        assert run.closed_status is not None, "only a closed run is compacted"
        finished = FinishedRun(
            run.workflow_id,
            run.ordinal,
            run.facts().workflow,
            run.closed_status,
            encode_journal(run.groups),
            self.codec,
        )
        if self._latest.get(run.workflow_id) is run:
            self._latest[run.workflow_id] = finished
        elif (run.workflow_id, run.ordinal) in self._older:  # Else its shard was removed.
            self._older[run.workflow_id, run.ordinal] = finished
        self._leaving.append((op, finished))
        if self.tail is not None:
            self.tail.note_end(run.workflow_id)
        return finished

    def delete(
        self, workflow_id: str, ordinal: int, op: int, *, is_successor: bool = False
    ) -> None:
        """Forget a closed run whose deletion was committed by batch `op` or earlier.

        The table ignores the store's copy of the run until the store has applied `op` (RS-15).
        With `is_successor`, the run was a reset or a retry of the run before it.
        """
        run = self._in_memory(workflow_id, ordinal)
        if run is not None:
            if run.closed_status is None:
                raise DamagedTable(
                    f"the log deletes run {workflow_id}/{ordinal}, which has not ended"
                )
            self._drop(run)
        if workflow_id == ENCRYPTION_MARKER:
            self._is_encrypted = True
        self.sending.pop((workflow_id, ordinal), None)
        request = None if run is None else _remembered_request(run)
        self._gone.setdefault(workflow_id, {}).setdefault(ordinal, request)
        self._gone_ops.append((op, workflow_id, ordinal))
        if is_successor:
            self._superseded.add((workflow_id, ordinal - 1))
        if self.on_dropped is not None:
            self.on_dropped(workflow_id)

    def stop_waiting(self, key: tuple[str, int], waiter: Callable[[RunState], None]) -> None:
        """Take a waiter out of `awaited`, if it is still there."""
        waiters = self.awaited.get(key, [])
        if waiter in waiters:
            waiters.remove(waiter)
            if not waiters:
                del self.awaited[key]

    # ------------------------------------------------------------ leaving memory

    def release_finished(self, runs_max: float = inf) -> bool:
        """Drop the finished and deleted runs and the items that the store has applied (RS-2).

        Returns whether it has stopped after `runs_max` finished runs, with more to drop.
        """
        leaving, gone_ops, applied_op = self._leaving, self._gone_ops, self.index.applied_op
        if self.tail is not None:
            self.tail.release(applied_op)
        while leaving and leaving[0][0] <= applied_op:
            if (runs_max := runs_max - 1) < 0:
                return True
            self._drop(leaving.popleft()[1])
        while gone_ops and gone_ops[0][0] <= applied_op:
            _, workflow_id, ordinal = gone_ops.popleft()
            gone = self._gone.get(workflow_id, {})
            gone.pop(ordinal, None)  # It may have been deleted twice.
            self._superseded.discard((workflow_id, ordinal - 1))
            if not gone:
                self._gone.pop(workflow_id, None)
        return False

    def _drop(self, run: RunState | FinishedRun) -> None:
        if self._latest.get(run.workflow_id) is run:
            del self._latest[run.workflow_id]
        elif self._older.pop((run.workflow_id, run.ordinal), None) is not None:
            self._forget_request(run)
        if self.on_dropped is not None:
            self.on_dropped(run.workflow_id)

    def release(self, run: RunState) -> None:
        """Drop a parked run from memory. The store must have all of its groups (RS-2)."""
        assert run.is_parked, "an open run that is awake stays in memory"
        assert run.parked_op <= self.index.applied_op, "the store has its last group"
        assert self._latest.get(run.workflow_id) is run
        del self._latest[run.workflow_id]
        self.on_released(run)
        if self.on_dropped is not None:
            self.on_dropped(run.workflow_id)

    def undo_recall(self, run: RunState) -> None:
        """Put back a run that `on_recalled` could not prepare. It must not have changed."""
        self._forget_hold(run)
        del self._latest[run.workflow_id]

    def remove_shards(self, shards: Container[int]) -> list[RunState]:
        """Forget the runs of shards that a worker gives up; return those that are not compact."""

        def is_removed(run: RunState | FinishedRun) -> bool:
            if isinstance(run, RunState):
                return run.shard in shards
            return shard_of(run.workflow_id, self.shard_count) in shards

        removed = list(filter(is_removed, self.in_memory()))
        for run in removed:
            self._holds.pop((run.workflow_id, run.ordinal), None)
            self._drop(run)
        whole = [run for run in removed if isinstance(run, RunState)]
        self.open_count -= sum(run.is_open for run in whole)
        keys = [key for key in self.sending if shard_of(key[0], self.shard_count) in shards]
        senders = [sender for key in keys if (sender := self.sending.pop(key)) is not None]
        self._absent = "", 0
        return senders + whole  # A sender may be a copy of a run, which then comes later.

    def _forget_request(self, run: RunState | FinishedRun) -> None:
        """Remove a run from `_requests`."""
        request = run.workflow_id, run.facts().request_id
        chain = self._requests[request]
        del chain[run.ordinal]
        if not chain:
            del self._requests[request]


def _remembered_request(run: RunState | FinishedRun) -> bytes | None:
    """Return the ID of the request that started a run, if it outlasts the run's deletion."""
    started = run.facts()
    return started.request_id if started.rules.is_remembered else None


def _ignore_run(run: RunState) -> None:
    """Do nothing: the default for `on_recalled` and `on_released`."""


def reset_reasons(ordinal: int) -> tuple[str, str]:
    """Return the reasons with which a reset and a retry end an open run. Journals store them."""
    return f"reset as run {ordinal + 1}", f"retried as run {ordinal + 1}"


def _copy(stored: StoredRun, table: RunTable) -> RunState | FinishedRun:
    """Return a copy of a stored run that belongs to no table, for reading only."""
    scratch = RunTable(table.shard_count)
    scratch.codec = table.codec
    return scratch._recall(stored)  # pyright: ignore[reportPrivateUsage]
