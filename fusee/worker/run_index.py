"""The run index of a worker: a short-lived cache of the server's answers to look-ups.

A method that lacks its answer raises `IndexMiss`. An answer shows exactly the commits that the
server had reported before it, and the run table has every later change. So the answers about an ID
stay valid until one of these events, each of which drops them (WK-2):

- the table drops a run of that ID, or a deletion of one commits;
- the worker stops owning the ID's shard;
- they have not been renewed for `KEPT_S`. This frees their memory, and bounds how long a run is
  still seen after its retention has ended.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Container
from functools import partial
from typing import Any
lazy import asyncio

import msgspec

from fusee.base.checksum import shard_of
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import SHARD_COUNT
from fusee.base.logging import logger
from fusee.engine.projection.fold import SUPERSEDED, RunRow
from fusee.engine.runs.run_index import Due, IndexMiss, NothingStored, StoredRun
from fusee.record.group import decode_records, first_and_last
from fusee.record.kinds import Status
from fusee.wire.worker_messages import (
    ActiveRuns,
    DueRuns,
    Found,
    IdState,
    ListActive,
    ListDue,
    LookUp,
    LookUpFailed,
    RunData,
    Surveyed,
    ToServer,
)
lazy from fusee.worker.link import ServerLink

type Then = Callable[[], object]

LOGGER = logger("fusee.worker")
KEPT_S = 0.5
RETRY_S = 5.0
"""The pause before background work asks again for something that the server could not read."""

_Question = tuple[int | None, bytes | None]
"""The `ordinal_max` and the `request_id` of a `LookUp`."""
_NEWEST: _Question = None, None


class _Answers:
    """What the server has said about one ID."""

    __slots__ = ("deleted", "error", "is_recent", "last_ordinal", "ordinals", "runs")

    def __init__(self) -> None:
        self.last_ordinal = 0
        self.ordinals: dict[_Question, int] = {}
        """The ordinal of the run that each question has found, or 0."""
        self.runs: dict[int, RunData | None] = {}
        """By ordinal; None for a run that is not kept."""
        self.deleted: dict[bytes, int] = {}
        """By request ID, the deleted run that the request has started."""
        self.error = ""
        self.is_recent = True


class RemoteIndex(NothingStored):
    """Implements the look-ups of `RunIndex` for the IDs that a worker owns.

    The methods that list runs find none. `list_active` and `list_due` take their place.
    `advance_time` gets the time of the last turn of each open run that the engine reads (WK-6).
    """

    def __init__(
        self,
        link: ServerLink,
        loop: asyncio.AbstractEventLoop,
        advance_time: Callable[[int], None],
    ) -> None:
        self.shards: set[int] = set()
        """The shards that the worker owns. This set is also `Core.shards`."""
        self._link = link
        self._loop = loop
        self._advance_time = advance_time
        self._cache: dict[str, _Answers] = {}
        self._last_number = 0
        self._handlers: dict[int, Callable[[Any], object]] = {}
        """By number, the function that takes the answer to a question."""
        self._waiting: dict[str, dict[_Question, list[Then]]] = {}
        self.looked_up = self._waiting.keys()
        """A live view of the IDs whose look-ups wait for the server."""
        self._not_owned: defaultdict[int, list[Then]] = defaultdict(list)
        """By shard, the work that has missed an ID of another worker."""
        self._expiry: asyncio.TimerHandle | None = None
        self._retry: asyncio.TimerHandle | None = None
        self._failed: list[Then] = []

    # ------------------------------------------------------------ RunIndex

    def last_ordinal(self, workflow_id: str) -> int:
        """See `RunIndex.last_ordinal`."""
        return self._answers(workflow_id, _NEWEST).last_ordinal

    def deleted_end_us(self, workflow_id: str, ordinal: int) -> int:
        """Return 0, because only the server knows it."""
        return 0

    def deleted_ordinal(self, workflow_id: str, request_id: bytes) -> int:
        """See `RunIndex.deleted_ordinal`."""
        self._ordinal(workflow_id, (None, request_id))
        return self._cache[workflow_id].deleted.get(request_id, 0)

    def kept_ordinal(self, workflow_id: str, ordinal_max: int) -> int:
        """See `RunIndex.kept_ordinal`."""
        return self._ordinal(workflow_id, (ordinal_max, None)) if ordinal_max > 0 else 0

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        """See `RunIndex.find`."""
        run = self._run(workflow_id, ordinal)
        if run is None:
            return None
        status = Status(run.status) if run.status else None
        if status is None:
            self._advance_time(_last_turn_us(run.journal))
        return StoredRun(workflow_id, run.ordinal, run.workflow, status, run.journal, run.streams)

    def row(self, workflow_id: str, ordinal: int) -> RunRow | None:
        """Return a row that has only the run's key and what `RunData` says of it."""
        run = self._run(workflow_id, ordinal)
        if run is None:
            return None
        shard, awake = shard_of(workflow_id, SHARD_COUNT), int(run.is_sending)
        row = RunRow(
            0, workflow_id, ordinal, shard, run.workflow, "", 0, 0, 0, run.status, awake=awake
        )
        return msgspec.structs.replace(row, inherits=SUPERSEDED) if run.is_superseded else row

    def ordinal_of(
        self, workflow_id: str, request_id: bytes, without: Container[int] = ()
    ) -> int | None:
        """See `RunIndex.ordinal_of`. The server already leaves out the runs in `without`."""
        return self._ordinal(workflow_id, (None, request_id)) or None

    def _answers(self, workflow_id: str, question: _Question) -> _Answers:
        """Return what is known of an ID. If nothing is, raise the miss that asks `question`."""
        answers = self._cache.get(workflow_id)
        if answers is None:
            raise self._miss(workflow_id, question)
        if answers.error:
            raise RunStoreDamaged(answers.error)
        return answers

    def _ordinal(self, workflow_id: str, question: _Question) -> int:
        ordinal = self._answers(workflow_id, question).ordinals.get(question)
        if ordinal is None:
            raise self._miss(workflow_id, question)
        return ordinal

    def _run(self, workflow_id: str, ordinal: int | None) -> RunData | None:
        answers = self._answers(workflow_id, _NEWEST)
        wanted = answers.last_ordinal if ordinal is None else ordinal
        if not 0 < wanted <= answers.last_ordinal:
            return None
        if wanted not in answers.runs:
            raise self._miss(workflow_id, (wanted, None))
        return answers.runs[wanted]

    def _miss(self, workflow_id: str, question: _Question) -> IndexMiss:
        return IndexMiss(workflow_id, partial(self._look_up, workflow_id, question))

    # ------------------------------------------------------------ asking the server

    def _look_up(self, workflow_id: str, question: _Question, then: Then) -> None:
        shard = shard_of(workflow_id, SHARD_COUNT)
        if shard not in self.shards:
            self._not_owned[shard].append(then)
            return
        waiting = self._waiting.setdefault(workflow_id, {}).setdefault(question, [])
        waiting.append(then)
        if len(waiting) == 1:
            number = self._expect(partial(self._on_found, workflow_id, question))
            self._link.send(LookUp(number, workflow_id, *question))

    def list_active(self, shards: Collection[int], then: Callable[[ActiveRuns], object]) -> None:
        """Ask for the active runs of some shards, until the server can read them."""
        self._list(lambda number: ListActive(number, sorted(shards)), then)

    def list_due(
        self, after: Due | None, until_us: int, runs_max: int, then: Callable[[DueRuns], object]
    ) -> None:
        """Like `RunIndex.due`, for the shards that the worker owns now."""
        shards = sorted(self.shards)
        self._list(lambda number: ListDue(number, shards, after, until_us, runs_max), then)

    def _list(
        self, question: Callable[[int], ListActive | ListDue], then: Callable[[Any], object]
    ) -> None:
        def on_answer(answer: ActiveRuns | DueRuns | LookUpFailed) -> None:
            if isinstance(answer, LookUpFailed):
                self.retry_later(answer.text, lambda: self._list(question, then))
            else:
                then(answer)

        self._link.send(question(self._expect(on_answer)))

    async def ask(self, question: Callable[[int], ToServer]) -> Any:
        """Return the answer to a question that bypasses the cache. Raises `RunStoreDamaged`.

        If the session ends, this never returns.
        """
        answered: asyncio.Future[Any] = self._loop.create_future()

        def on_answer(answer: Any) -> None:
            if not answered.done():
                answered.set_result(answer)

        self._link.send(question(self._expect(on_answer)))
        if isinstance(answer := await answered, LookUpFailed):
            raise RunStoreDamaged(answer.text)
        return answer

    def _expect(self, handler: Callable[[Any], object]) -> int:
        self._last_number += 1
        self._handlers[self._last_number] = handler
        return self._last_number

    def on_answer(self, answer: Found | ActiveRuns | DueRuns | Surveyed | LookUpFailed) -> None:
        """Take the server's answer, and continue the work that has waited for it."""
        self._handlers.pop(answer.number)(answer)

    def _on_found(
        self, workflow_id: str, question: _Question, answer: Found | LookUpFailed
    ) -> None:
        if not isinstance(answer, LookUpFailed):
            self.add(workflow_id, answer.state, question)
        elif (answers := self._renewed(workflow_id)) is not None:
            answers.error = answer.text
        questions = self._waiting[workflow_id]
        waiting = questions.pop(question)
        if not questions:
            del self._waiting[workflow_id]
        for then in waiting:
            then()

    def retry_later(self, error: str, work: Then) -> None:
        """Repeat background work for which the server could not read its run store."""
        self._failed.append(work)
        if self._retry is None:
            LOGGER.error("some runs wait, because the server cannot read them: %s", error)
            self._retry = self._loop.call_later(RETRY_S, self._retry_failed)

    def _retry_failed(self) -> None:
        failed, self._failed, self._retry = self._failed, [], None
        for work in failed:
            work()

    # ------------------------------------------------------------ the cache

    def add(self, workflow_id: str, state: IdState, question: _Question = _NEWEST) -> None:
        """Remember an answer. Call it before the server's next message is handled."""
        answers = self._renewed(workflow_id)
        if answers is None:
            return
        last, run = state.last_ordinal, state.run
        answers.last_ordinal, answers.error = last, ""
        answers.ordinals[question] = 0 if run is None else run.ordinal
        ordinal_max, request_id = question
        if request_id is None:
            answers.runs[last if ordinal_max is None else min(ordinal_max, last)] = None
        elif state.deleted_ordinal:
            answers.deleted[request_id] = state.deleted_ordinal
        if run is not None:
            answers.runs[run.ordinal] = run

    def _renewed(self, workflow_id: str) -> _Answers | None:
        if shard_of(workflow_id, SHARD_COUNT) not in self.shards:
            return None
        answers = self._cache.get(workflow_id)
        if answers is None:
            answers = self._cache[workflow_id] = _Answers()
        answers.is_recent = True
        if self._expiry is None:
            self._expiry = self._loop.call_later(KEPT_S, self._expire)
        return answers

    def forget(self, workflow_id: str) -> None:
        """Drop the answers about an ID, because they may lack a change that has committed."""
        self._cache.pop(workflow_id, None)

    def _expire(self) -> None:
        """Drop the old answers, except those of a caller that still waits for a further one."""
        cache = self._cache.items()
        self._cache = {key: one for key, one in cache if one.is_recent or key in self._waiting}
        for answers in self._cache.values():
            answers.is_recent = False
        self._expiry = self._loop.call_later(KEPT_S, self._expire) if self._cache else None

    # ------------------------------------------------------------ shards

    def add_shards(self, shards: Collection[int]) -> None:
        """Begin to own shards, and continue the work that has waited for them."""
        self.shards.update(shards)
        for shard in shards:
            for then in self._not_owned.pop(shard, ()):
                then()

    def remove_shards(self, shards: Collection[int]) -> None:
        """Stop owning shards. Every later look-up of their IDs misses."""
        self.shards.difference_update(shards)
        cache = self._cache.items()
        self._cache = {key: one for key, one in cache if shard_of(key, SHARD_COUNT) in self.shards}

    def clear(self) -> None:
        """Forget all shards, answers and waiting work, because the session has ended."""
        self.shards.clear()
        for known in (self._cache, self._handlers, self._waiting, self._not_owned, self._failed):
            known.clear()
        for timer in (self._expiry, self._retry):
            if timer is not None:
                timer.cancel()
        self._expiry = self._retry = None


def _last_turn_us(journal: bytes) -> int:
    """Return the latest time in the last turn of a journal. Times are never encrypted."""
    try:
        records = decode_records(first_and_last(journal)[1])
    except msgspec.MsgspecError:
        return 0  # The engine holds the run when it reads the journal.
    return max((getattr(record, "at_us", 0) for record in records), default=0)
