"""The broker, which passes the attempts of remote steps from their owners to step workers.

    owner ── offer ──────────> broker <── poll ──────── step worker
          <── claim ──────────
          ── begun, the call ─>       ── the call ────>
          <── items ──────────        <── write ───────
          ── committed ──────>        ── recorded ────>
          <── outcome ────────        <── finish ──────
          ── closed ─────────>        ── recorded ────>

An *owner* is an engine that executes runs. It decides when an attempt begins and what its outcome
is. The broker only matches, and keeps nothing but memory: owners offer again, and step workers name
what they run. Calls and outcomes may be encrypted, and the broker never reads them.

While an attempt may be running and no owner has its permits, the broker holds them (RP-9).
An attempt that would fail at its next loss gets a step worker to itself (RP-10).
One that a step worker has declined waits for another (RP-21).

Time is counted in ticks, so a broker whose process was suspended lets no lease lapse (RP-4).
docs/internals/remote-steps.md has the rules.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from itertools import chain, count, islice
from typing import Any

from msgspec.structs import replace

from fusee.base.errors import Overloaded
from fusee.base.limits import MIB, PAYLOAD_BYTES_MAX, STEP_LOSSES_MAX
from fusee.base.measurements import PoolUsage
from fusee.engine.steps.last_calls import LastCalls
from fusee.engine.steps.offer_queues import Need, OfferQueues
from fusee.engine.steps.permits import LimitUse, PermitTable
from fusee.engine.steps.pool_usage import PoolMeter
from fusee.engine.steps.pool_workers import PoolWorkers
from fusee.wire.calls import FinishStatus, Offer, OfferEvent, OfferEventKind, StepPoll

TICKS_PER_LEASE = 6
WAIT_TICKS = 2
"""A call waits for at most a third of a lease period, so that the next one renews in time."""
ORPHAN_TICKS = 3 * TICKS_PER_LEASE
"""How long a running attempt, or its outcome, waits for its run's next owner."""
LAST_CALL_TICKS_MAX = 360 * TICKS_PER_LEASE
"""How long a last call keeps a step worker from other attempts. Some functions never end."""
DECLINE_TICKS_MAX = 60 * TICKS_PER_LEASE
"""After this long a step worker may try again what it has declined. Its cause may have passed."""
ATTEMPTS_MAX = 1_000_000
"""Beyond this many attempts, the broker takes none that only a step worker names."""
OUTCOME_BYTES_MAX = 256 * MIB
EVENTS_MAX = 10_000
"""The most events in one answer. An owner that has more unread gets no heartbeats."""
ENDED_MAX = 20_000
PREFETCH_SCAN_MAX = 256
"""Among this many of a step's oldest offers, a prefetch looks for those of one owner."""
_UNWANTED = ("left", "closed")


@dataclass(slots=True, eq=False)
class Poll:
    """One request of a step worker, and its answer so far."""

    asked: StepPoll
    on_end: Callable[[], object]
    calls: list[tuple[str, bytes]] = field(default_factory=list[tuple[str, bytes]])
    stop: list[str] = field(default_factory=list[str])
    ended: list[str] = field(default_factory=list[str])
    harmless: list[str] = field(default_factory=list[str])
    status: FinishStatus = "pending"
    undecided: set[str] = field(default_factory=set[str])
    """The tokens of its outcomes about which no owner has decided."""
    claims: int = 0
    ticks: int = 0
    has_news: bool = False
    """Whether the answer must not wait for attempts, because one should stop or all polls end."""


@dataclass(slots=True, eq=False)
class _Session:
    """The offers of one owner, and the events that it has not acknowledged."""

    batch: int = 0
    offers: dict[int, _Offered] = field(default_factory=dict[int, "_Offered"])
    events: deque[OfferEvent] = field(default_factory=deque[OfferEvent])
    told: int = 0
    on_event: Callable[[], object] | None = None
    silent_ticks: int = 0
    waited_ticks: int = 0

    def after(self, seen: int) -> list[OfferEvent]:
        """Drop the events that the owner has seen, and return as many as fit into one answer."""
        while self.events and self.events[0].index <= seen:
            self.events.popleft()
        found: list[OfferEvent] = []
        size_bytes = 0
        for event in self.events:
            size_bytes += len(event.data)
            if found and (size_bytes > PAYLOAD_BYTES_MAX or len(found) >= EVENTS_MAX):
                break
            found.append(event)
        return found

    def wake(self) -> None:
        if (on_event := self.on_event) is not None:
            self.on_event = None
            on_event()


@dataclass(slots=True, eq=False)
class _Offered:
    """One owner's interest in an attempt. During a move, an attempt has two owners."""

    session: _Session
    attempt: _Attempt
    offer: Offer
    rank: int
    told: OfferEventKind | None = None
    """Whether the owner has heard "running" or "idle" about this version of its offer."""
    claim: Poll | None = None

    @property
    def need(self) -> Need:
        return Need(self.offer.pool, self.offer.step, self.attempt.declined_by)

    @property
    def may_wait(self) -> bool:
        return self.offer.may_wait and self.attempt.may_prefetch


@dataclass(slots=True)
class _Lease:
    worker: str
    silent_ticks: int = 0
    is_stopping: bool = False
    is_told: bool = False
    """Whether a request that names the token has been answered early with that."""
    is_prefetched: bool = False
    """Whether its function may not have begun."""


@dataclass(slots=True, eq=False)
class _Attempt:
    id: str
    pool: str = ""
    offers: list[_Offered] = field(default_factory=list[_Offered])
    leases: dict[str, _Lease] = field(default_factory=dict[str, _Lease])
    """By token. There are two if a step worker comes back after its lease has lapsed."""
    outcomes: dict[str, bytes] = field(default_factory=dict[str, bytes])
    """By token, the outcomes about which no owner has decided."""
    writes: dict[Poll, str] = field(default_factory=dict[Poll, str])
    """The writes that wait for an owner's answer, each with its digest."""
    losses: int = 0
    runs_alone: bool = False
    """Whether its offers wait in `LastCalls`, and not among the other ready ones."""
    orphan_ticks: int = 0
    limits: tuple[LimitUse, ...] = ()
    may_prefetch: bool = True
    """False once a prefetched call has lapsed, which counts as no loss (RP-23)."""
    finisher: str = ""
    """The step worker that has sent the last outcome."""
    declined_by: frozenset[int] = frozenset()

    def wanted_by(self) -> list[_Offered]:
        return [one for one in self.offers if one.offer.state not in _UNWANTED]


class Broker:
    """The attempts of one reign. Call `tick` `TICKS_PER_LEASE` times in each lease period."""

    def __init__(self, permits: PermitTable[Any]) -> None:
        self._permits = permits
        self._holders: dict[str, None] = {}
        """The IDs of the attempts whose permits the broker holds."""
        self._sessions: dict[str, _Session] = {}
        self._attempts: dict[str, _Attempt] = {}
        self._active: dict[_Attempt, None] = {}
        """The attempts that have a lease or an outcome."""
        self._ready: OfferQueues[_Offered] = OfferQueues()
        self._declined: OfferQueues[_Offered] = OfferQueues()
        """The offers whose owners hear "idle" only when another step worker can run them."""
        self._last_calls: LastCalls[_Offered] = LastCalls(LAST_CALL_TICKS_MAX)
        self._workers = PoolWorkers(TICKS_PER_LEASE, WAIT_TICKS, DECLINE_TICKS_MAX)
        self._has_new_ready = False
        self._polls: dict[Poll, None] = {}
        self._finishers: dict[str, list[Poll]] = {}
        self._woken: dict[Poll, None] = {}
        self._ended: OrderedDict[str, FinishStatus] = OrderedDict()
        """The tokens that have finished recently, and the IDs of the attempts that have closed."""
        self._meter = PoolMeter(self._workers)
        self._ranks = count()
        self._outcome_bytes = 0
        self._quiet_ticks = TICKS_PER_LEASE
        self._is_closed = False

    @property
    def is_idle(self) -> bool:
        """Whether a tick would change nothing."""
        return not (self._sessions or self._polls or self._active or self._quiet_ticks)

    def usage(self, tick_s: float = 0.0) -> dict[str, PoolUsage]:
        """Return the figures of each pool."""
        leases = [(one.pool, lease.worker) for one in self._active for lease in one.leases.values()]
        return self._meter.usage(self._waiting(), leases, tick_s)

    def _waiting(self) -> list[tuple[Need, int]]:
        queues = chain(self._ready.queues(), self._declined.queues())
        last_calls = self._last_calls.queues.items()
        return [
            *((need, len(queue)) for need, queue in queues),
            *((Need(*key, frozenset()), len(queue.waiting)) for key, queue in last_calls),
        ]

    def close(self) -> None:
        """Give up the permits, because the reign ends. Calls that end later take none again."""
        self._is_closed = True
        while self._holders:
            self._permits.drop(self._holders.popitem()[0])

    # ------------------------------------------------------------ owners

    def offer(
        self, name: str, batch: int, offers: Iterable[Offer], seen: int
    ) -> list[OfferEvent] | None:
        """Take an owner's next batch, once. Return None if its session is not known.

        If the owner waits for events, those that the batch causes are returned instead.
        """
        if batch == 1 and name not in self._sessions:
            self._sessions[name] = _Session()
        session = self._sessions.get(name)
        if session is None:
            return None
        on_event, session.on_event, session.silent_ticks = session.on_event, None, 0
        if batch > session.batch:
            session.batch = batch
            for offer in offers:
                self._take_offer(session, offer)
            self._advance()
        if on_event is None:
            return []
        events, session.on_event = session.after(seen), on_event
        if len(events) < len(session.events):
            session.wake()
        return events

    def events(
        self, name: str, seen: int, on_event: Callable[[], object] | None = None
    ) -> list[OfferEvent] | None:
        """Return the events after the first `seen`, or None if the session is not known.

        If there are none yet, `on_event` is called at the next one, or after `WAIT_TICKS`.
        """
        session = self._sessions.get(name)
        if session is None:
            return None
        events = session.after(seen)
        session.silent_ticks = session.waited_ticks = 0
        session.on_event = None if events else on_event
        return events

    def end_session(self, name: str) -> None:
        """Drop the offers of an owner that is gone. Its running attempts wait for the next one."""
        session = self._sessions.pop(name, None)
        if session is not None:
            for offered in list(session.offers.values()):
                self._remove(offered)
                self._update(offered.attempt)
            self._advance()

    def _take_offer(self, session: _Session, offer: Offer) -> None:
        offered = session.offers.get(offer.number)
        if offer.write is not None:
            if offered is not None:
                self._answer_writes(offered.attempt, *offer.write)
            return
        if offered is None:
            attempt = self._attempt_of(offer.attempt_id)
            offered = _Offered(session, attempt, offer, next(self._ranks))
            session.offers[offer.number] = offered
            attempt.offers.append(offered)
            attempt.pool = offer.pool
            if offer.limits:
                attempt.limits = tuple(dict.fromkeys(LimitUse(*use) for use in offer.limits))
            self._meter.note(offer.pool)
            if offer.lease and not (
                offer.lease[0] in attempt.outcomes or offer.lease[0] in self._ended
            ):
                self._begin_lease(attempt, *offer.lease)
            if offer.state not in _UNWANTED:
                self._ended.pop(attempt.id, None)  # A restore may have undone its end.
                for token, outcome in attempt.outcomes.items():
                    self._tell(offered, "outcome", token, outcome)
                for write in attempt.writes:
                    self._tell_report(offered, write)
        attempt, poll = offered.attempt, self._end_claim(offered)
        offered.offer, offered.told = replace(offer, call=b"") if offer.call else offer, None
        if offer.call:
            if poll in self._polls:  # Otherwise the owner hears "idle", and offers again.
                assert poll is not None
                poll.calls.append((offer.token, offer.call))
                lease = self._begin_lease(attempt, offer.token, poll.asked.worker)
                lease.is_prefetched = poll.asked.prefetch > 0
                offered.told = "running"
                self._meter.count_start(attempt.pool)
        elif offer.token:
            self._decide(attempt, offer.token, "recorded" if offer.state == "closed" else "refused")
        if offer.is_declined:
            attempt.declined_by = self._workers.with_decline(attempt.declined_by, attempt.finisher)
            self._last_calls.set_waiting(offered, offer, False)
            attempt.runs_alone = False  # `LastCalls` would give it to the same step worker.
        if offer.state == "closed":
            self._note_end(attempt.id, "refused")
        self._update(attempt)

    def _end_claim(self, offered: _Offered) -> Poll | None:
        poll, offered.claim = offered.claim, None
        if poll is not None:
            poll.claims -= 1
            self._woken[poll] = None
            self._lower_load(poll.asked.worker)
        return poll

    def _remove(self, offered: _Offered) -> None:
        self._end_claim(offered)
        self._set_ready(offered, False)
        self._declined.discard(offered)
        offered.attempt.offers.remove(offered)
        del offered.session.offers[offered.offer.number]

    def _tell(
        self, offered: _Offered, kind: OfferEventKind, token: str = "", data: bytes = b""
    ) -> None:
        offer, session = offered.offer, offered.session
        session.told += 1
        losses = offered.attempt.losses
        session.events.append(
            OfferEvent(session.told, offer.number, offer.version, kind, losses, token, data)
        )
        session.wake()

    def _tell_report(self, offered: _Offered, poll: Poll) -> None:
        """Pass on a heartbeat or a write. Both are sent again if the owner is too far behind."""
        report = poll.asked.report
        assert report is not None
        if len(offered.session.events) < EVENTS_MAX:
            kind: OfferEventKind = "items" if report.is_write else "heartbeat"
            self._tell(offered, kind, report.token, report.data)

    def _answer_writes(self, attempt: _Attempt, digest: str | None, status: FinishStatus) -> None:
        """Answer the waiting writes with this digest, or with None, all of them."""
        for poll, own in attempt.writes.items():
            if digest in (None, own) and poll.status == "pending":
                poll.status, self._woken[poll] = status, None

    # ------------------------------------------------------------ step workers

    def poll(self, asked: StepPoll, on_end: Callable[[], object]) -> Poll:
        """Take a step worker's request. `on_end` is called when its answer is complete."""
        poll, report = Poll(asked, on_end), asked.report
        is_full = self._outcome_bytes >= OUTCOME_BYTES_MAX or len(self._attempts) >= ATTEMPTS_MAX
        tokens = [report.token] if report else (token for token, _ in asked.outcomes)
        if is_full and any(_id_of(token) not in self._attempts for token in tokens):
            raise Overloaded("too many attempts wait for their runs' owners; try again later")
        self._polls[poll] = self._woken[poll] = None
        for other in list(self._polls) if asked.is_closing else ():
            if other.asked.worker == asked.worker:
                other.has_news, self._woken[other] = True, None
                if self._is_orphan(other):
                    self.end_poll(other)
        if self._workers.note(asked):
            self._has_new_ready = True
            self._review_declined()
        for pool in asked.pools:
            self._meter.note(pool)
        for pool, started in asked.direct_starts.items():
            self._meter.count_start(pool, started)
        for token in asked.running:
            self._renew(poll, token)
        for token, outcome in asked.outcomes:
            self._finish(poll, token, outcome)
        if report is not None and report.is_outcome:
            self._finish(poll, report.token, report.data)
        elif report is not None and (attempt := self._renew(poll, report.token)) is not None:
            for offered in attempt.wanted_by():
                self._tell_report(offered, poll)
            if report.is_write:
                attempt.writes[poll] = report.digest()
                self._update(attempt)
        elif report is not None and report.is_write:
            poll.status = "refused"  # Its token has finished.
        self._advance()
        return poll

    def _is_orphan(self, poll: Poll) -> bool:
        """Return whether a poll waits with an outcome that no owner has asked for."""
        return any(not self._attempts[_id_of(token)].wanted_by() for token in poll.undecided)

    def end_poll(self, poll: Poll) -> None:
        """Complete the answer to a poll as it is now. Idempotent."""
        if poll not in self._polls:
            return
        del self._polls[poll]
        report = poll.asked.report
        for token in poll.undecided:
            (waiting := self._finishers[token]).remove(poll)
            if not waiting:
                del self._finishers[token]
        if report and report.is_write and (attempt := self._attempts.get(_id_of(report.token))):
            attempt.writes.pop(poll, None)
        poll.on_end()

    def _renew(self, poll: Poll, token: str) -> _Attempt | None:
        """Extend a lease, or create it: this broker may be new, or the lease may have lapsed."""
        if token in self._ended:
            return None  # This request has been overtaken by the attempt's finish.
        if len(self._attempts) >= ATTEMPTS_MAX and _id_of(token) not in self._attempts:
            return None
        attempt = self._attempt_of(_id_of(token))
        if token in attempt.outcomes:
            return None
        if (lease := attempt.leases.get(token)) is None:
            lease = self._begin_lease(attempt, token, poll.asked.worker)
            self._update(attempt)
        lease.silent_ticks = 0
        if poll.asked.is_stalled:  # That process may be the run's only owner, and return (RP-31).
            attempt.orphan_ticks = 0
        if lease.is_stopping and token not in poll.stop:
            poll.stop.append(token)
            poll.has_news |= not lease.is_told
            lease.is_told = True
            if self._is_over(attempt):
                poll.ended.append(token)
                if not (self._heads(poll.asked) or self._permits.is_awaited(attempt.limits)):
                    poll.harmless.append(token)
        return attempt

    def _heads(self, asked: StepPoll) -> list[_Offered]:
        """Return the oldest ready offer of each step that a poll names."""
        queues = self._ready.open_to(asked, self._workers.id_of(asked.worker))
        return [next(iter(queue)) for queue in queues]

    def _review_declined(self) -> None:
        """Go on with the declined attempts that a step worker can now run."""
        queues = [queue for need, queue in self._declined.queues() if self._workers.can_run(*need)]
        for offered in list(chain(*queues)):
            self._update(offered.attempt)

    def _begin_lease(self, attempt: _Attempt, token: str, worker: str) -> _Lease:
        self._end_lease(attempt, token)
        self._last_calls.change_load(worker, 1)
        lease = attempt.leases[token] = _Lease(worker)
        return lease

    def _end_lease(self, attempt: _Attempt, token: str) -> None:
        if (lease := attempt.leases.pop(token, None)) is not None and not lease.is_stopping:
            self._lower_load(lease.worker)

    def _lower_load(self, worker: str) -> None:
        """Note that a step worker runs less. Its waiting polls may then get an attempt."""
        last_calls = self._last_calls
        last_calls.change_load(worker, -1)
        if last_calls.queues or worker in last_calls.alone:
            self._has_new_ready = True

    def _finish(self, poll: Poll, token: str, outcome: bytes) -> None:
        if token in self._ended:
            poll.status = self._ended[token]
            return
        attempt = self._attempt_of(_id_of(token))
        self._end_lease(attempt, token)
        if token not in poll.undecided:
            poll.undecided.add(token)
            self._finishers.setdefault(token, []).append(poll)
        if token not in attempt.outcomes:
            attempt.outcomes[token], attempt.finisher = outcome, poll.asked.worker
            self._outcome_bytes += len(outcome)
            for offered in attempt.wanted_by():
                self._tell(offered, "outcome", token, outcome)
        self._update(attempt)

    def _decide(self, attempt: _Attempt, token: str, status: FinishStatus) -> None:
        """Drop an outcome, and answer those who have sent it."""
        self._outcome_bytes -= len(attempt.outcomes.pop(token, b""))
        self._note_end(token, status)
        for poll in self._finishers.pop(token, ()):
            poll.status, self._woken[poll] = status, None
            poll.undecided.discard(token)

    # ------------------------------------------------------------ time

    def tick(self) -> None:
        """Let leases lapse, give up on silent owners, and end waits and the quiet period."""
        self._workers.tick()
        self._review_declined()
        self._meter.tick(self.usage())
        changed = list(self._active)
        for attempt in changed:
            attempt.orphan_ticks += 1
            for token, lease in list(attempt.leases.items()):
                lease.silent_ticks += 1
                if lease.silent_ticks > TICKS_PER_LEASE:
                    self._end_lease(attempt, token)
                    attempt.may_prefetch = False
                    attempt.losses += not lease.is_prefetched
                    attempt.runs_alone = attempt.losses >= STEP_LOSSES_MAX - 1
        self._has_new_ready |= bool(self._last_calls.queues or self._last_calls.alone)
        for offered in self._last_calls.tick():
            offered.attempt.runs_alone = False
            changed.append(offered.attempt)
        if self._quiet_ticks:
            self._quiet_ticks -= 1
            changed = changed if self._quiet_ticks else list(self._attempts.values())
        for attempt in dict.fromkeys(changed):
            self._update(attempt)
        for name, session in list(self._sessions.items()):
            session.silent_ticks += 1
            session.waited_ticks += 1
            if session.waited_ticks >= WAIT_TICKS:
                session.wake()
            if session.silent_ticks > TICKS_PER_LEASE:
                self.end_session(name)
        self._advance()
        for poll in list(self._polls):
            poll.ticks += 1
            if poll.ticks >= WAIT_TICKS:
                self.end_poll(poll)

    # ------------------------------------------------------------ consequences

    def _update(self, attempt: _Attempt) -> None:
        """Bring the owners, the step workers and the queues up to date with an attempt."""
        wanted = attempt.wanted_by()
        if wanted:
            attempt.orphan_ticks = 0
        is_cancelled = is_claimed = False
        for offered in wanted:
            is_cancelled |= offered.offer.state == "cancelled"
            is_claimed |= offered.claim is not None
        is_over = self._is_over(attempt)
        for token in list(attempt.outcomes) if is_over else ():
            self._decide(attempt, token, "refused")
        if is_over and attempt.writes:
            self._answer_writes(attempt, None, "refused")
        if is_over or is_cancelled:
            self._stop(attempt)
        for offered in list(attempt.offers):
            self._update_offer(offered, is_claimed=is_claimed)
        if attempt.limits and not self._is_closed:
            self._update_permits(attempt)
        if attempt.leases or attempt.outcomes:
            self._active[attempt] = None
            return
        self._active.pop(attempt, None)
        if not attempt.offers:
            del self._attempts[attempt.id]

    def _is_over(self, attempt: _Attempt) -> bool:
        """Return whether no run wants the outcome of an attempt."""
        return attempt.id in self._ended or attempt.orphan_ticks > ORPHAN_TICKS

    def _update_permits(self, attempt: _Attempt) -> None:
        """Hold an attempt's permits while it may be running and no owner has them (RP-9)."""
        offers = [offered.offer for offered in attempt.offers]
        is_unknown = self._quiet_ticks and not all(offer.is_new for offer in offers)
        may_run = attempt.leases or (is_unknown and not attempt.outcomes)
        if may_run and not any(offer.has_permits for offer in offers):
            if attempt.id not in self._holders:
                self._holders[attempt.id] = None
                self._permits.adopt(attempt.id, attempt.limits)
        elif attempt.id in self._holders:
            del self._holders[attempt.id]
            self._permits.release(attempt.id)

    def _update_offer(self, offered: _Offered, *, is_claimed: bool) -> None:
        attempt, offer = offered.attempt, offered.offer
        is_wanted = offer.state not in _UNWANTED
        is_running = bool(attempt.leases or (is_wanted and attempt.outcomes))
        # A step worker may still run it for an earlier broker, and not have said so yet (RP-3).
        is_idle = not is_running and (offer.is_new or not self._quiet_ticks)
        self._set_ready(offered, is_idle and offer.state == "ready" and not is_claimed)
        self._declined.discard(offered)
        if is_idle and offer.is_declined and not self._workers.can_run(*offered.need):
            self._declined.add(offered, offered.need)
        elif is_running and is_wanted and offered.told != "running":
            offered.told = "running"
            self._tell(offered, "running")
        elif is_idle and offer.state != "ready" and offered.told != "idle":
            offered.told = "idle"
            if is_wanted or offer.has_permits:
                self._tell(offered, "idle")
        if not is_wanted and (is_idle or not offer.has_permits):
            self._remove(offered)

    def _stop(self, attempt: _Attempt) -> None:
        for token, lease in attempt.leases.items():
            if not lease.is_stopping:
                lease.is_stopping = True
                self._lower_load(lease.worker)  # It may hang, so no last call waits for it.
                for poll in self._polls:
                    if poll.asked.worker == lease.worker:
                        poll.stop.append(token)
                        poll.has_news, self._woken[poll] = True, None

    def _set_ready(self, offered: _Offered, is_ready: bool) -> None:
        if offered.attempt.runs_alone:
            self._last_calls.set_waiting(offered, offered.offer, is_ready)
            self._has_new_ready = True
        elif is_ready:
            self._ready.add(offered, offered.need)
            self._has_new_ready = True
        else:
            self._ready.discard(offered)

    def _advance(self) -> None:
        """Serve the polls. A finish goes first, so that a chain needs one request for each step."""
        while self._woken:
            woken, self._woken = self._woken, {}
            for poll in woken:
                self._serve(poll)
        if self._has_new_ready:
            self._has_new_ready = False
            polls = self._polls if self._ready or self._last_calls.queues else ()
            for poll in sorted(polls, key=lambda one: one.asked.prefetch > 0):  # Free slots first.
                self._serve(poll)

    def _serve(self, poll: Poll) -> None:
        report = poll.asked.report
        is_undecided = report is not None and report.has_status and poll.status == "pending"
        if poll not in self._polls or poll.claims or is_undecided or poll.undecided:
            return
        if not (poll.calls or poll.has_news):
            self._claim(poll)
        if not poll.claims and (poll.calls or poll.has_news or report or poll.asked.outcomes):
            self.end_poll(poll)

    def _claim(self, poll: Poll) -> None:
        """Ask for the oldest offers. They are of one owner, so that a lost one delays no other."""
        asked, owner, size_bytes = poll.asked, None, 0
        if asked.is_unchecked:
            asked = replace(asked, pools=self._workers.without_passed(asked.pools))
        last_calls = self._last_calls
        if asked.prefetch and not (last_calls.queues or last_calls.alone):
            self._claim_prefetched(poll, asked)
        if asked.slots and (last_calls.queues or last_calls.alone):
            heads = last_calls.choose(asked)
            if heads:
                self._claim_offer(poll, min(heads, key=lambda one: one.rank))
            if heads is not None:
                return
        while poll.claims < asked.slots:
            if not (heads := self._heads(asked)):
                return
            offered = min(heads, key=lambda one: one.rank)
            size_bytes += offered.offer.size_bytes
            if owner and (offered.session is not owner or size_bytes > PAYLOAD_BYTES_MAX):
                return
            owner = offered.session
            self._claim_offer(poll, offered)

    def _claim_prefetched(self, poll: Poll, asked: StepPoll) -> None:
        """Ask the owner of the oldest offer that may wait for several attempts of that step."""
        queues = self._ready.open_to(asked, self._workers.id_of(asked.worker))
        heads = {head: queue for queue in queues if (head := next(iter(queue))).may_wait}
        if heads:
            first = min(heads, key=lambda one: one.rank)
            oldest = islice(heads[first], PREFETCH_SCAN_MAX)
            chosen = (one for one in oldest if one.session is first.session and one.may_wait)
            for offered in list(islice(chosen, asked.prefetch)):
                self._claim_offer(poll, offered)

    def _claim_offer(self, poll: Poll, offered: _Offered) -> None:
        offered.claim = poll
        poll.claims += 1
        self._last_calls.change_load(poll.asked.worker, 1)
        self._tell(offered, "claim")
        for other in offered.attempt.offers:
            self._set_ready(other, False)

    def _attempt_of(self, attempt_id: str) -> _Attempt:
        if attempt_id not in self._attempts:
            self._attempts[attempt_id] = _Attempt(attempt_id)
        return self._attempts[attempt_id]

    def _note_end(self, name: str, status: FinishStatus) -> None:
        self._ended[name] = status
        if len(self._ended) > ENDED_MAX:
            self._ended.popitem(last=False)


def _id_of(token: str) -> str:
    return token.partition(".")[0]
