"""Which functions count as hung, what is logged about them, and when a step worker pauses."""

import threading
from dataclasses import dataclass

from fusee.step_worker.hung import WARN_AFTER_S, HungFunctions

KILL_AFTER_S = 60


@dataclass(eq=False)
class Job:
    key: str = "a/1/1"
    name: str = "fetch"
    has_ended: bool = False
    runs_in: object = None


OTHER = Job("b/1/1")


def with_hung(count, slots):
    hung, jobs = HungFunctions(slots, KILL_AFTER_S), [Job() for _ in range(count)]
    for job in jobs:
        hung.watch(job, 0, is_refused=True)
    hung.check(KILL_AFTER_S, [OTHER])
    return hung, jobs


def test_by_default_a_function_is_hung_only_once_other_work_waits_after_its_time():
    hung, job = HungFunctions(2, None), Job()
    hung.watch(job, 0, is_refused=True, is_harmless=True)
    hung.watch(job, KILL_AFTER_S - 1, is_refused=True)
    hung.watch(job, 1000, is_refused=True, is_harmless=True)
    hung.check(1000, [])
    assert (hung.jobs, hung.is_pausing) == (set(), False)

    hung.watch(job, 1001, is_refused=True)
    hung.check(1001, [])

    assert (hung.jobs, hung.is_pausing) == ({job}, True)


def test_a_time_that_the_user_has_set_also_ends_a_harmless_function():
    hung, job = HungFunctions(2, KILL_AFTER_S), Job()
    hung.watch(job, 0, is_refused=True, is_harmless=True)

    hung.check(KILL_AFTER_S, [])

    assert hung.jobs == {job}


def test_a_function_that_goes_on_is_reported_once_with_its_line(caplog):
    hung = HungFunctions(2, KILL_AFTER_S)
    hung.watch(Job(runs_in=threading.get_ident()), 0, is_refused=True)

    for now_s in (WARN_AFTER_S - 1, WARN_AFTER_S, WARN_AFTER_S + 1):
        hung.check(now_s, [OTHER])

    (line,) = caplog.messages
    assert line.startswith("step 'fetch' (a/1/1) still runs at ")
    assert "test_hung.py:" in line
    assert line.endswith(
        "10 s after it was asked to stop; it keeps its slot until it returns; a thread cannot be"
        " killed, but a sync step with process=True can [hung-step]"
    )


def test_the_report_of_an_async_function_has_the_line_of_its_innermost_wait(caplog):
    class Forever:
        def __await__(self):
            yield

    async def download():
        await Forever()

    async def fetch():
        await download()

    hung, coroutine = HungFunctions(2, KILL_AFTER_S), fetch()
    coroutine.send(None)
    hung.watch(Job(runs_in=coroutine), 0, is_refused=False)

    hung.check(WARN_AFTER_S, [OTHER])
    coroutine.close()

    assert "download" in caplog.text


def test_a_cancelled_function_is_hung_only_from_when_its_outcome_cannot_count():
    hung, job = HungFunctions(1, KILL_AFTER_S), Job()
    hung.watch(job, 0, is_refused=False)
    hung.check(1000, [OTHER])
    assert (hung.jobs, hung.is_pausing) == (set(), False)

    for now_s in (1000, 1000 + KILL_AFTER_S - 1):
        hung.watch(job, now_s, is_refused=True)
        hung.check(now_s, [OTHER])
    assert not hung.jobs
    hung.check(1000 + KILL_AFTER_S, [OTHER])

    assert (hung.jobs, hung.is_pausing) == ({job}, True)


def test_a_pause_ends_in_time_unless_half_of_the_slots_are_hung():
    (few, _), (half, _) = with_hung(1, slots=4), with_hung(2, slots=4)
    assert few.is_pausing

    for hung in (few, half):
        hung.check(2 * KILL_AFTER_S, [OTHER])

    assert (few.is_pausing, half.is_pausing) == (False, True)


def test_a_longer_pause_follows_once_the_steps_that_outlasted_the_last_one_have_ended():
    (hung, _), later = with_hung(1, slots=4), Job()
    hung.check(2 * KILL_AFTER_S, [OTHER])
    hung.check(999, [OTHER, later])
    assert not hung.is_pausing

    for now_s in (1000, 999 + 2 * KILL_AFTER_S):
        hung.check(now_s, [later])
        assert hung.is_pausing

    hung.check(1000 + 2 * KILL_AFTER_S, [later])
    assert not hung.is_pausing


def test_a_hung_function_that_returns_is_forgotten():
    hung, (job,) = with_hung(1, slots=1)

    job.has_ended = True
    hung.check(KILL_AFTER_S + 1, [OTHER])

    assert (hung.jobs, hung.is_pausing, hung.is_watching) == (set(), False, False)
