"""Call a task in the command that has taken it, by default in a step process."""

import random
import time
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any

from django.apps import apps
from django.db import close_old_connections
from django.utils import timezone

import fusee
from fusee.base.declined import StepDeclined
from fusee.engine.program import RandomSource
from fusee.engine.steps.retry import after_failure
from fusee.integrations.django.tasks import api
from fusee.integrations.django.tasks.call import (
    Call,
    as_json,
    described,
    find_task,
    result_of,
    with_value,
)
from fusee.integrations.django.tasks.options import policy_of
from fusee.integrations.django.tasks.signatures import is_refusal, known_mismatch, shape_of
from fusee.sdk.current import CURRENT


class TaskHandedBack(Exception):
    """The command cannot call the task, and has not begun to. Journals store this name."""


class TaskRefused(Exception):
    """The task's decorators have run, but could not call it. Journals store this name.

    Its arguments are the reason, and the two parts of the task's `Shape` in this build.
    """

    def __str__(self) -> str:
        return f"the task does not take the arguments of this call: {self.args[0]}"


class TaskAccepted(Exception):
    """The command could call a task that was handed back. Journals store this name.

    It is an exception, so that no value of the step can be mistaken for the task's result.
    """


class TaskRetried(Exception):
    """The task has failed, and gets another attempt. Journals store this name.

    Its arguments are the delay in seconds, the path of the error's class, and its traceback.
    """

    def __str__(self) -> str:
        return f"{self.args[1]}; the next attempt is due in {self.args[0]:.1f} s"


class _TaskStep:
    """What `current_step()` returns to a task. Each attempt has a run, but all have one key."""

    def __init__(self, step: fusee.StepContext, result_id: str, call: Call) -> None:
        self._step = step
        self.key, self.name, self.attempt = f"{result_id}/1/1", call.task, call.attempt

    def __getattr__(self, name: str) -> Any:
        return getattr(self._step, name)


@fusee.step(process=True)
def execute_in_process(call: Call, args: list[Any], kwargs: dict[str, Any]) -> Any:
    """Call `execute` in a step process."""
    return execute(call, args, kwargs)


def execute(call: Call, args: list[Any], kwargs: dict[str, Any]) -> Any:
    """Call a task, or hand it back. For one that was handed back, only check that it can run."""
    if reason := _obstacle(call, args, kwargs):
        raise (TaskHandedBack if call.stage == "new" else StepDeclined)(reason)
    if call.stage == "handed_back":
        raise TaskAccepted(f"a command can call the task {call.task}, so it returns to its queue")
    step = fusee.current_step()
    result_id = step.key.rsplit("/", 2)[0]
    own: Any = _TaskStep(step, result_id, call)
    token = CURRENT.set(own)
    try:
        return _call(result_id, call, args, kwargs)
    finally:
        CURRENT.reset(token)


def _obstacle(call: Call, args: list[Any], kwargs: dict[str, Any]) -> str:
    """Return why this process cannot call a task, or ""."""
    if not apps.ready:
        return f"the task {call.task} needs Django, whose setup has failed in a step process"
    try:
        task = find_task(call.task)
    except api.InvalidTask as error:
        return str(error)
    if mismatch := known_mismatch(task, call, args, kwargs):
        return f"the task {call.task} does not take the arguments of this call: {mismatch}"
    return ""


def _call(result_id: str, call: Call, args: list[Any], kwargs: dict[str, Any]) -> Any:
    """Call a task, and send Django's signals. Its connections end as those of a request do."""
    status = api.TaskResultStatus
    result = partial(result_of, result_id, call, args, kwargs, started_at=timezone.now())
    running: Any = result(status.RUNNING)
    signals: Any = api.signals
    task, sender = running.task, running.task.get_backend().__class__
    context = [api.TaskContext(task_result=running)] if task.takes_context else []
    close_old_connections()
    try:
        # A receiver that raises must not change the outcome. Django logs its error.
        signals.task_started.send_robust(sender, task_result=running)
        value = as_json(task.call(*context, *running.args, **running.kwargs))
    except BaseException as error:
        if is_refusal(task, call, error):
            raise TaskRefused(str(error), *shape_of(task.func)) from error
        errors = [described(error)]
        failed = result(status.FAILED, finished_at=timezone.now(), errors=errors)
        signals.task_finished.send_robust(sender, task_result=failed)
        # Only this process is sure to have the error's class, so it applies the retry policy.
        if (delay_s := retry_delay_s(call, error, time.time(), random)) is not None:
            raise TaskRetried(delay_s, *errors[0]) from error
        # The workflow takes a `ChildProcessError` for the death of this process.
        if isinstance(error, Exception) and not isinstance(error, ChildProcessError):
            raise
        raise RuntimeError(f"the task raised {error!r}") from error
    else:
        done = replace(running, status=status.SUCCESSFUL, finished_at=timezone.now())
        signals.task_finished.send_robust(sender, task_result=with_value(done, value))
        return value
    finally:
        close_old_connections()


def retry_delay_s(
    call: Call, error: BaseException, now_s: float, source: RandomSource
) -> float | None:
    """Return the time until the next attempt after an error, or None if there is none."""
    retry = policy_of(call.backend, call.queue, call.task).retry
    due: datetime | None = max(filter(None, (call.enqueued_at, call.run_after)), default=None)
    elapsed_s = 0.0 if due is None else now_s - due.timestamp()
    return after_failure(retry, call.attempt, error, elapsed_s, source).delay_s
