"""Admit queued runs for all workers (QU-11).

The server follows the committed `Queued` records. It gives a run its slot in advance, and asks the
owner of the run's shard to record the admission. A slot in advance is only in memory, and ends with
the reign, as do the sessions that could use it.
"""

from collections import deque
from collections.abc import Iterable

from fusee.base.checksum import shard_of
from fusee.base.errors import RunStoreDamaged
from fusee.engine.queues.admitter import Admitter
from fusee.engine.queues.policy import RunKey, Waiter
from fusee.engine.queues.runs import QueuedRuns
from fusee.record.group import CLOSES, QUEUED_HEAD, Group, last_queued
from fusee.server.lookups import size_of, state_for_call
from fusee.server.session import Session, SessionError
from fusee.wire.worker_messages import (
    Admit,
    AskPlace,
    DeclareQueues,
    EndReason,
    KeepSlot,
    PlaceAnswer,
    QueueRules,
)
lazy from fusee.base.clock import Clock
lazy from fusee.engine.core import Core
lazy from fusee.record.kinds import QueueRule
lazy from fusee.server.leases import LeaseTable

PLACE_NS = 10_000_000_000
"""How long a place is kept for a start that has not been committed."""
QUESTIONS_MAX = 100_000
"""How many starts may wait for a place in one queue. Further ones are refused."""
_RULE_BYTES = 50


class QueueService:
    """The queues of one reign, and the `AdmissionHost` of a server."""

    def __init__(self, core: Core, leases: LeaseTable, clock: Clock) -> None:
        self._core = core
        self._leases = leases
        self._clock = clock
        self._announced: list[QueueRule] | None = None
        self._places: dict[str, dict[str, int]] = {}
        """By queue and workflow ID, until when a place under `max_waiting` is kept."""
        self._questions: dict[str, deque[tuple[Session, str]]] = {}
        """By queue, the starts whose answer depends on what becomes of the kept places."""
        self._kept: dict[RunKey, Session] = {}
        """The runs whose slots outlast their ends, each with the worker of its functions (LM-8)."""
        self._ended: set[RunKey] = set()
        """Those of them whose ends are committed."""
        self._is_closed = False
        runs = QueuedRuns(core, {})
        self.admitter = runs.admitter = Admitter(core, self)
        core.replace_queues(runs)
        self._announce()

    def close(self) -> None:
        """End the reign."""
        self._is_closed = True
        self.admitter.close()
        self._core.replace_queues(None)

    def tick(self) -> None:
        """Give up the places that were not used, and announce a queue that a run has revived."""
        now_ns = self._clock.monotonic_ns()
        for name, places in self._places.items():
            self._places[name] = {one: until for one, until in places.items() if until > now_ns}
        for run, session in list(self._kept.items()):
            if session not in self._leases.workers.values():
                self._free_slot(run)
        self._answer_questions()
        self._announce()

    # ------------------------------------------------------------ definitions

    def declare(self, session: Session, message: DeclareQueues) -> None:
        """Take a worker's definitions. Raises `SessionError`."""
        if not all(rule.is_valid for rule in message.rules):
            raise SessionError(EndReason.BAD_MESSAGE, "a queue has an invalid name or bound")
        self.admitter.declare(message.rules)
        self._announce()

    def note_settings(self) -> None:
        """See `AdmissionHost.note_settings`. A resumed queue may have unsent requests."""
        self._announce()
        self.ask_again()

    def _announce(self) -> None:
        rules = [queue.rule for queue in self.admitter.queues.values()]
        if self.admitter.is_used and rules != self._announced:
            self._announced = rules
            for session in self._leases.workers.values():
                self.on_joined(session)

    def on_joined(self, session: Session) -> None:
        """Tell a worker the queues, before it gets a shard."""
        if self._announced is not None:
            session.send(QueueRules(self._announced), _RULE_BYTES * len(self._announced))

    # ------------------------------------------------------------ admission

    def may_admit(self) -> bool:
        """See `AdmissionHost.may_admit`."""
        return True

    def admit(self, waiter: Waiter) -> None:
        """See `AdmissionHost.admit`. A shard without an owner gets the request at its grant."""
        table, workflow_id = self._core.table, waiter.run[0]
        try:
            owner = self._leases.owner_of(self._leases.index_of(workflow_id))
        except RunStoreDamaged:
            owner = None  # Its fleet is unknown until the store is repaired.
        if owner is not None:
            try:
                state = state_for_call(table, workflow_id)
            except RunStoreDamaged:
                state = None  # The worker asks until the run can be read.
            owner.send(Admit(*waiter.run, waiter.order, state, waiter.lender), size_of(state))

    def ask_again(self, shard: int | None = None) -> None:
        """Repeat the unanswered requests for a shard that has a new owner, or for all."""
        count = self._core.table.shard_count
        for name, queue in self.admitter.queues.items():
            for run, order in () if self.admitter.is_paused(name) else queue.granted.items():
                if shard is None or shard_of(run[0], count) == shard:
                    self.admit(Waiter(run, order, queue.lenders.get(run) or ""))

    def follow(self, groups: Iterable[Group]) -> None:
        """Follow groups that have been committed and folded."""
        if self._is_closed:  # A commit may come after the reign. The next one loads its records.
            return
        admitter = self.admitter
        for group in groups if admitter.is_used else ():
            run = group.workflow_id, group.ordinal
            data = bytes(group.records)
            if QUEUED_HEAD in data and (record := last_queued([data])) is not None:
                admitter.note(run, record)
                self._places.get(record.options.name, {}).pop(group.workflow_id, None)
            if group.marks & CLOSES and run in self._kept:
                self._ended.add(run)
            elif group.marks & CLOSES:
                admitter.note_end(run)
        if self._questions:
            self._answer_questions()

    def keep_slot(self, session: Session, message: KeepSlot) -> None:
        """Keep the slot of a run beyond its end, or free it, as a worker says."""
        run = message.workflow_id, message.ordinal
        if not message.is_kept:
            self._free_slot(run)
        elif self.admitter.has_slot(run):
            self._kept[run] = session

    def _free_slot(self, run: RunKey) -> None:
        self._kept.pop(run, None)
        if run in self._ended:
            self._ended.remove(run)
            self.admitter.note_end(run)

    # ------------------------------------------------------------ max_waiting

    def ask_place(self, session: Session, message: AskPlace) -> None:
        """Keep a place for a start, or refuse it, as soon as that can be decided."""
        questions = self._questions.setdefault(message.queue, deque())
        if len(questions) >= QUESTIONS_MAX:
            session.send(PlaceAnswer(message.queue, message.workflow_id, has_place=False))
        else:
            questions.append((session, message.workflow_id))
            self._answer_questions()

    def _answer_questions(self) -> None:
        for name, questions in list(self._questions.items()):
            while questions and (has_place := self._decide(name, questions[0][1])) is not None:
                session, workflow_id = questions.popleft()
                session.send(PlaceAnswer(name, workflow_id, has_place))
            if not questions:
                del self._questions[name]

    def _decide(self, name: str, workflow_id: str) -> bool | None:
        """Return whether a start has a place, or None if that depends on earlier starts."""
        queue = self.admitter.queues.get(name)
        if queue is None or not queue.rule.max_waiting:
            return True
        if queue.waiting >= queue.rule.max_waiting and not self._core.is_paused:
            self.admitter.admit_from(queue)  # Runs that have room do not count.
        room = queue.rule.max_waiting - queue.waiting + len(queue.granted)
        places = self._places.setdefault(name, {})
        if workflow_id not in places and len(places) >= room:
            return None if room > 0 else False
        places[workflow_id] = self._clock.monotonic_ns() + PLACE_NS
        return True
