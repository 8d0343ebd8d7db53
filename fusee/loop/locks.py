"""`Semaphore.acquire` and `Condition.wait`, with the behaviour of the run's version of asyncio.

Python 3.13 changed which other waiters wake up, and so the order of their next operations:

    Semaphore    before: a waiter that got a permit wakes at most one more
                 since: every waiter that leaves wakes as many as there are permits
    Condition    since: a cancelled waiter passes a notification on to the next one
"""

from asyncio import CancelledError, Future
from collections import deque
from typing import Any

lazy from fusee.loop.workflow_loop import WorkflowLoop


async def acquire_semaphore(loop: WorkflowLoop, semaphore: Any) -> bool:
    """Implement `Semaphore.acquire`."""
    if not semaphore.locked():
        semaphore._value -= 1
        return True
    if semaphore._waiters is None:
        semaphore._waiters = deque[Any]()
    permit: Future[bool] = semaphore._get_loop().create_future()
    had_permit = False
    try:
        await _wait_in_line(semaphore._waiters, permit)
        had_permit = True
    except CancelledError:
        had_permit = permit.done() and not permit.cancelled()
        if had_permit:
            semaphore._value += 1  # Return the permit that was granted in the same turn.
        raise
    finally:
        if loop.semantics.asyncio_version >= (3, 13):
            while semaphore._value > 0 and not all(other.done() for other in semaphore._waiters):
                semaphore._wake_up_next()
        elif had_permit and semaphore._value > 0:
            semaphore._wake_up_next()
    return True


async def wait_for_condition(loop: WorkflowLoop, condition: Any) -> bool:
    """Implement `Condition.wait`."""
    if not condition.locked():
        raise RuntimeError("cannot wait on un-acquired lock")
    passes_on = loop.semantics.asyncio_version >= (3, 13)
    notification: Future[bool] = condition._get_loop().create_future()
    condition.release()
    try:
        try:
            await _wait_in_line(condition._waiters, notification)
        finally:
            await _reacquire(condition, keeps_message=passes_on)
    except BaseException:
        if passes_on:
            following = next((other for other in condition._waiters if not other.done()), None)
            if following is not None:
                following.set_result(False)
        raise
    return True


async def _wait_in_line(waiters: deque[Future[bool]], waiter: Future[bool]) -> None:
    waiters.append(waiter)
    try:
        await waiter
    finally:
        waiters.remove(waiter)


async def _reacquire(condition: Any, *, keeps_message: bool) -> None:
    """Take the lock even if the task is cancelled meanwhile, and raise the cancellation then."""
    cancelled_with: tuple[object, ...] | None = None
    is_acquired = False
    while not is_acquired:
        try:
            is_acquired = await condition.acquire()
        except CancelledError as error:
            cancelled_with = error.args if keeps_message else ()
    if cancelled_with is not None:
        raise CancelledError(*cancelled_with)
