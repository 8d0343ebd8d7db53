"""The one workflow that runs every task, as its only step.

Its name, its input and its operations are stored, so they must stay compatible.
"""

import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from traceback import format_exception
from typing import Any

import msgspec
from django.conf import settings
from django.db import close_old_connections
from django.utils import timezone
from django.utils.module_loading import import_string

import fusee
from fusee.base.names import storable_name
from fusee.integrations.django.tasks import api

WORKER_ID = "fusee"
"""Django counts attempts by these IDs. A call that repeats an interrupted one is no new attempt."""


class Call(msgspec.Struct, frozen=True):
    """One enqueued call of a task, without its arguments. It is also the memo of the run."""

    task: str
    """The import path of the task."""
    backend: str
    queue: str
    priority: int
    enqueued_at: datetime
    run_after: datetime | None = None


@fusee.workflow(name="django.task")
async def run_task(
    ctx: fusee.Context, call: Call, args: list[Any], kwargs: dict[str, Any]
) -> object:
    """Run a task in a step that has the task's name."""
    return await ctx.step(storable_name(call.task), execute, call, args, kwargs)


def execute(call: Call, args: list[Any], kwargs: dict[str, Any]) -> Any:
    """Call a task, and send Django's signals. Its connections end as those of a request do."""
    result_id = fusee.current_step().key.partition("/")[0]
    status = api.TaskResultStatus
    now = timezone.now()
    running: Any = result_of(result_id, call, args, kwargs, status.RUNNING, started_at=now)
    signals: Any = api.signals
    task, sender = running.task, running.task.get_backend().__class__
    context = [api.TaskContext(task_result=running)] if task.takes_context else []
    close_old_connections()
    try:
        # A receiver that raises must not change the outcome. Django logs its error.
        signals.task_started.send_robust(sender, task_result=running)
        value = as_json(task.call(*context, *running.args, **running.kwargs))
    except BaseException as error:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        errors = [task_error(path, "".join(format_exception(error)))]
        failed = replace(running, status=status.FAILED, finished_at=timezone.now(), errors=errors)
        signals.task_finished.send_robust(sender, task_result=failed)
        if isinstance(error, Exception):
            raise
        # `sys.exit()` in a step would close the engine, and so stop all other tasks.
        raise RuntimeError(f"the task raised {error!r}") from error
    else:
        done = replace(running, status=status.SUCCESSFUL, finished_at=timezone.now())
        signals.task_finished.send_robust(sender, task_result=with_value(done, value))
        return value
    finally:
        close_old_connections()


def as_json(value: object) -> Any:
    """Return a value as it comes back from JSON. Raises `TypeError` or `ValueError`."""
    return json.loads(json.dumps(api.normalize_json(value)))


def find_task(path: str) -> api.Task[..., Any]:
    """Import a task. Raises `InvalidTask`, so that a start cannot name any other function."""
    try:
        task: Any = import_string(path)
    except ImportError as error:
        raise api.InvalidTask(
            f"the task {path} cannot be imported: {error}; a task must keep its name while it is"
            " enqueued, and the command fusee_tasks must be deployed before the code that"
            " enqueues it"
        ) from error
    is_task = issubclass(type(task), api.Task)
    if not is_task:
        raise api.InvalidTask(f"{path} is no task; put @task directly above its definition")
    found: api.Task[..., Any] = task
    return found


def result_of(
    result_id: str,
    call: Call,
    args: list[Any],
    kwargs: dict[str, Any],
    status: api.TaskResultStatus,
    *,
    started_at: datetime | None = None,
    finished_at: datetime | None = None,
    errors: Sequence[api.TaskError] = (),
) -> api.TaskResult[Any]:
    """Return Django's description of a call. Raises `InvalidTask`."""
    backend: Any = api.task_backends[call.backend]
    task = find_task(call.task).using(
        priority=call.priority,
        # The engine drains a queue that the settings no longer list, but Django refuses its name.
        queue_name=call.queue if call.queue in backend.queues else None,
        run_after=_as_configured(call.run_after),
        backend=call.backend,
    )
    return api.TaskResult(
        task=task,
        id=result_id,
        status=status,
        enqueued_at=_as_configured(call.enqueued_at),
        started_at=_as_configured(started_at),
        last_attempted_at=_as_configured(started_at),
        finished_at=_as_configured(finished_at),
        args=args,
        kwargs=kwargs,
        backend=call.backend,
        errors=list(errors),
        worker_ids=[] if started_at is None else [WORKER_ID],
    )


def with_value(result: api.TaskResult[Any], value: object) -> api.TaskResult[Any]:
    """Set the return value. A result is frozen, and its constructor does not take one."""
    object.__setattr__(result, "_return_value", value)
    return result


def task_error(class_path: str, text: str) -> api.TaskError:
    """Return Django's description of an error."""
    return api.TaskError(exception_class_path=class_path, traceback=text)


def _as_configured(time: datetime | None) -> datetime | None:
    """Return a time in the form of `timezone.now()`, which is naive without `USE_TZ`."""
    if time is None or settings.USE_TZ or timezone.is_naive(time):
        return time
    return timezone.make_naive(time, timezone.get_default_timezone())
