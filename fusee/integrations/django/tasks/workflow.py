"""The one workflow that runs every task, as a step of its backend's pool.

Any command may own the run. The pool's steps are named after the queues, so only a command of the
right backend and queue calls the task.

    new ── a command hands it back ──> handed_back ── a command could call it ──> accepted
     ^                                      ^                                        │
     └── a retry, from new or accepted      └───────── that command is gone ─────────┘

Each arrow is a new run of the same ID, which gives up its slot and joins a queue again (QU-18). A
task that waits for a retry or for its code therefore holds up no other. The workflow's name, its
input and its operations are stored, so they must stay compatible.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any, cast

from msgspec.structs import replace

import fusee
from fusee.base.limits import QUEUE_NAMES_MAX
from fusee.base.names import storable_name
from fusee.engine.program import Requeue
from fusee.integrations.django.tasks.call import Call, described
from fusee.integrations.django.tasks.execution import (
    TaskAccepted,
    TaskHandedBack,
    TaskRefused,
    TaskRetried,
    execute,
    retry_delay_s,
)
from fusee.integrations.django.tasks.options import policy_of
from fusee.record.kinds import QueueOptions
from fusee.sdk.queues import key_hash
lazy from fusee.sdk.ops.continue_as_new import Continuation

HANDED_BACK = fusee.Queue("django.handed-back", concurrency_per_key=100)
"""Where tasks wait for a command that can call them. So many of each task stay in memory."""
ACCEPTED_WAIT_S = 1.0
"""How long a task keeps its slot for the command that has said that it could call it. That command
may only be busy, so the time doubles with each acceptance."""
AFTER_DEATH = fusee.Retry(3, initial=0.2, on=(ChildProcessError,))
"""A step process may have been killed through no fault of its task."""
ERRORS_MAX, TRACEBACK_CHARS_MAX = 10, 4_000
"""How much a call keeps of its failed attempts."""


@fusee.workflow(name="django.task")
async def run_task(
    ctx: fusee.Context, call: Call, args: list[Any], kwargs: dict[str, Any]
) -> object:
    """Make one attempt of a task, or wait for a command that can."""

    def again(changed: Call, delay_s: float = 0.0) -> object:
        following = cast("Continuation", ctx.continue_as_new(changed, args, kwargs))
        following.requeue = Requeue(_place_of(changed), int(delay_s * 1e6))
        return following

    if call.stage == "cancelled":
        await ctx.external(ctx.info.id).cancel("it was cancelled in the outbox")
        await ctx.condition(lambda: False)
    policy, is_check = policy_of(call.backend, call.queue, call.task), call.stage == "handed_back"
    is_once = not is_check and (call.at_most_once or policy.at_most_once)
    wait_s = ACCEPTED_WAIT_S * 2 ** (call.acceptances - 1) if call.stage == "accepted" else None
    attempt = ctx.options(
        name=storable_name(call.task),
        pool=pool_of(call.backend),
        pool_timeout=wait_s,
        retry=None if is_once else AFTER_DEATH,
        timeout=None if is_check else call.timeout_s or policy.timeout_s,
        at_most_once=is_once,
    )
    try:
        return await attempt.step(_step_of(call.queue), call, args, kwargs)
    except TaskAccepted:
        return again(replace(call, stage="accepted", acceptances=call.acceptances + 1))
    except TaskHandedBack, fusee.PoolTimeout:
        return again(replace(call, stage="handed_back"))
    except TaskRefused as refused:
        reason, decorators, parameters = refused.args
        refusals = *call.refusals, ((decorators, parameters), reason[:TRACEBACK_CHARS_MAX])
        return again(replace(call, stage="handed_back", refusals=refusals))
    except TaskRetried as retried:
        return again(_after_failure(call, *retried.args[1:]), retried.args[0])
    except (fusee.StepTimeout, fusee.StepWorkerLost, fusee.RetriesExhausted) as lost:
        last = getattr(lost, "last", None)
        error = last if isinstance(last, ChildProcessError) else lost
        now_s = ctx.now().timestamp()
        if is_once or (delay_s := retry_delay_s(call, error, now_s, ctx.rng)) is None:
            raise error from None
        return again(_after_failure(call, *described(error)), delay_s)


def _after_failure(call: Call, path: str, text: str) -> Call:
    errors = (*call.errors, (path, text[-TRACEBACK_CHARS_MAX:]))[-ERRORS_MAX:]
    return replace(call, stage="new", acceptances=0, attempt=call.attempt + 1, errors=errors)


def _place_of(call: Call) -> QueueOptions:
    """Return the queue of the engine in which a call waits."""
    if call.stage == "handed_back":
        key = key_hash(f"{call.backend} {call.queue} {call.task}")
        return QueueOptions(HANDED_BACK.name, key, call.priority)
    if call.is_listed:
        return QueueOptions(call.queue, 0, call.priority)
    return QueueOptions(pool_of(call.backend), key_hash(call.queue), call.priority)


def pool_of(backend: str) -> str:
    """Return the name of a backend's pool. The queue for its unlisted names has it too."""
    return f"django.tasks.{backend}"


@lru_cache(QUEUE_NAMES_MAX)
def _step_of(queue: str) -> Callable[[Call, list[Any], dict[str, Any]], Any]:
    """Declare `execute` under the name of a queue."""

    def in_queue(call: Call, args: list[Any], kwargs: dict[str, Any]) -> Any:
        return execute(call, args, kwargs)

    return fusee.step(name=queue)(in_queue)
