"""The broker keeps the last call of an attempt apart from all others (RP-10)."""

from itertools import count

from msgspec.structs import replace

from fusee.engine.steps.broker import LAST_CALL_TICKS_MAX, TICKS_PER_LEASE, Broker
from fusee.engine.steps.permits import PermitTable
from fusee.wire.calls import Offer, StepPoll, StepReport


class Pool:
    """A broker, an owner that agrees to every claim, and the tokens that step workers run."""

    def __init__(self):
        self.broker = Broker(PermitTable(lambda: 0, print, print, print))
        self._offers, self._numbers, self._seen = {}, count(1), 0
        self._running = {}

    def offer(self, *names, step="convert"):
        for name in names:
            self._send(Offer(next(self._numbers), 0, name, "gpu", step, 0, is_new=True), "ready")

    def _send(self, offer, state, token="", call=b""):
        offer = self._offers[offer.number] = replace(offer, version=offer.version + 1, state=state)
        batch = next(self._numbers) if len(self._offers) + offer.version > 2 else 1
        self.broker.offer("owner", batch, [replace(offer, token=token, call=call)], self._seen)

    def _answer(self):
        while events := self.broker.events("owner", self._seen):
            self._seen, offer = events[0].index, self._offers[events[0].number]
            if events[0].kind == "claim":
                self._send(offer, "waiting", f"{offer.attempt_id}.{self._seen}", b"call")
            elif events[0].kind == "outcome":
                self._send(offer, "closed", events[0].token)
            elif events[0].kind == "idle":
                self._send(offer, "ready")

    def begin_poll(self, worker, slots=9, **fields):
        poll = self.broker.poll(StepPoll(worker, ["gpu"], slots=slots, **fields), lambda: None)
        self._answer()
        return poll

    def take(self, worker, slots=9, **fields):
        """Return the names of the attempts that one poll gets at once."""
        poll = self.begin_poll(worker, slots, **fields)
        self.broker.end_poll(poll)
        taken = {token.partition(".")[0]: (worker, token) for token, _ in poll.calls}
        self._running |= taken
        return "".join(taken)

    def finish(self, name):
        worker, token = self._running.pop(name)
        self.take(worker, 0, report=StepReport(token, True, b"{}"))

    def time_out(self, name):
        self._send(next(one for one in self._offers.values() if one.attempt_id == name), "closed")

    def kill(self, worker):
        self._running = {name: at for name, at in self._running.items() if at[0] != worker}
        self.tick(TICKS_PER_LEASE + 1)

    def tick(self, ticks):
        for _ in range(ticks):
            for worker, token in self._running.values():
                self.take(worker, 0, running=[token])
            self.broker.tick()
            self._answer()


def lost_twice(names, *, busy=""):
    """Return a pool in which these attempts wait for their last calls.

    For each letter of `busy`, the step worker of that name runs the attempt of that name.
    """
    pool = Pool()
    for name in busy:
        pool.offer(name)
        assert pool.take(name) == name
    pool.offer(*names)
    for worker in ("first", "second"):
        assert pool.take(worker) == names
        pool.kill(worker)
    return pool


def test_last_calls_run_one_by_one_and_nothing_joins_them():
    pool = lost_twice("ab")
    pool.offer("c", "d")
    assert pool.broker.usage()["gpu"].waiting == 4

    for name in "ab":
        assert [pool.take("w"), pool.take("w")] == [name, ""]
        pool.finish(name)

    assert pool.take("w") == "cd"


def test_only_one_busy_step_worker_waits_for_each_last_call():
    pool = lost_twice("a", busy="xy")
    pool.offer("c", "d")

    assert [pool.take("x", 1), pool.take("y", 1), pool.take("x", 1)] == ["", "c", ""]
    pool.finish("x")
    assert [pool.take("x"), pool.take("y")] == ["a", "d"]


def test_a_step_worker_works_on_when_another_has_taken_the_last_call():
    pool = lost_twice("a", busy="x")
    pool.offer("c")

    assert [pool.take("x"), pool.take("idle"), pool.take("x")] == ["", "a", "c"]


def test_another_step_worker_is_drained_in_place_of_one_that_has_died():
    pool = lost_twice("a", busy="xy")
    assert pool.take("x") == ""

    pool.kill("x")

    assert pool.take("y") == ""


def test_a_step_worker_that_lacks_the_step_does_not_wait_for_its_last_call():
    pool = lost_twice("a", busy="x")
    pool.offer("c", step="other")

    assert pool.take("x", steps=["other"]) == "c"


def test_a_waiting_poll_is_answered_as_soon_as_its_step_worker_is_idle():
    pool = lost_twice("a", busy="x")
    poll = pool.begin_poll("x")

    pool.finish("x")

    assert [token[0] for token, _ in poll.calls] == ["a"]


def test_two_polls_of_one_step_worker_get_one_last_call_between_them():
    pool = lost_twice("ab", busy="x")
    polls = [pool.begin_poll("x", 1) for _ in range(2)]

    pool.finish("x")

    assert [len(poll.calls) for poll in polls] == [1, 0]


def test_a_last_call_does_not_wait_for_a_function_that_has_timed_out():
    pool = lost_twice("a", busy="x")

    pool.time_out("x")

    assert pool.take("x") == "a"


def test_a_function_that_never_ends_keeps_a_last_call_waiting_only_for_a_bounded_time():
    pool = lost_twice("ab", busy="x")
    pool.tick(2 * TICKS_PER_LEASE)  # No step worker asks, so this time does not count.
    assert pool.take("x") == ""

    pool.tick(LAST_CALL_TICKS_MAX)
    assert pool.take("x") == ""
    pool.tick(1)

    assert pool.take("x") == "ab"


def test_a_last_call_that_never_ends_has_its_step_worker_only_for_a_bounded_time():
    pool = lost_twice("a")
    pool.offer("c")
    assert pool.take("w") == "a"

    pool.tick(LAST_CALL_TICKS_MAX)
    assert pool.take("w") == ""
    pool.tick(1)

    assert pool.take("w") == "c"
