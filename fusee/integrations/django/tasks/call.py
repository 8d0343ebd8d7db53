"""`Call`, which is what a run stores of its task, and Django's description of it."""

import json
from collections.abc import Sequence
from datetime import datetime
from traceback import format_exception
from typing import Any, Literal

import msgspec
from django.conf import settings
from django.utils import timezone
from django.utils.module_loading import import_string

from fusee.integrations.django.tasks import api

WORKER_ID = "fusee"
"""Django counts attempts by these IDs. A call that repeats an interrupted one is no new attempt."""

type Shape = tuple[int, int]
"""Checksums of a task's decorators and of its parameters. They tell builds apart."""


class Call(msgspec.Struct, frozen=True):
    """One enqueued call of a task, without its arguments. It is stored, so it stays compatible."""

    task: str
    """The import path of the task."""
    backend: str = "default"
    queue: str = "default"
    priority: int = 0
    enqueued_at: datetime | None = None
    """None if a schedule has started the run."""
    run_after: datetime | None = None
    is_listed: bool = True
    """Whether the settings name its queue, so that the engine has a queue of that name."""
    fits: bool = False
    """Whether the task has taken these arguments in the build that has enqueued it."""
    shape: Shape | None = None
    """The task's shape in that build."""
    refusals: tuple[tuple[Shape, str], ...] = ()
    """Each shape whose decorators could not pass these arguments to the task, with the reason."""
    timeout_s: float | None = None
    at_most_once: bool = False
    """Both are from the settings of that build, because the run's owner may have older ones."""
    stage: Literal["new", "handed_back", "accepted", "cancelled"] = "new"
    acceptances: int = 0
    """How often a command has said that it could make this attempt."""
    attempt: int = 1
    errors: tuple[tuple[str, str], ...] = ()
    """The path of the class and the traceback, for each of the last failed attempts."""


def as_json(value: object) -> Any:
    """Return a value as it comes back from JSON. Raises `TypeError` or `ValueError`."""
    return json.loads(json.dumps(api.normalize_json(value)))


def find_task(path: str) -> api.Task[..., Any]:
    """Import a task. Raises `InvalidTask`, so that a start cannot name any other function."""
    try:
        task: Any = import_string(path)
    except Exception as error:
        raise api.InvalidTask(f"the task {path} cannot be imported: {error}") from error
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
    errors: Sequence[tuple[str, str]] = (),
) -> api.TaskResult[Any]:
    """Return Django's description of a call. `started_at` is None until its attempt has begun."""
    return api.TaskResult(
        task=_task_of(call),
        id=result_id,
        status=status,
        enqueued_at=_as_configured(call.enqueued_at),
        started_at=_as_configured(started_at),
        last_attempted_at=_as_configured(started_at),
        finished_at=_as_configured(finished_at),
        args=args,
        kwargs=kwargs,
        backend=call.backend,
        errors=[
            api.TaskError(exception_class_path=path, traceback=text)
            for path, text in (*call.errors, *errors)
        ],
        worker_ids=[WORKER_ID] * (call.attempt - (started_at is None)),
    )


def _task_of(call: Call) -> api.Task[..., Any]:
    """Return the task of a call. If this build lacks it, return one that only has its name."""
    backend: Any = api.task_backends[call.backend]
    # The engine drains a queue that the settings no longer list, but Django refuses its name.
    is_allowed = not backend.queues or call.queue in backend.queues
    given: dict[str, Any] = {
        "priority": call.priority,
        "queue_name": call.queue if is_allowed else min(backend.queues),
        "run_after": _as_configured(call.run_after),
        "backend": call.backend,
    }
    try:
        return find_task(call.task).using(**given)
    except api.InvalidTask:

        def missing(*args: Any, **kwargs: Any) -> Any:
            return find_task(call.task).call(*args, **kwargs)

        missing.__module__, _, missing.__name__ = call.task.rpartition(".")
        missing.__qualname__ = missing.__name__
        return api.Task(func=missing, takes_context=False, **given)


def with_value(result: api.TaskResult[Any], value: object) -> api.TaskResult[Any]:
    """Set the return value. A result is frozen, and its constructor does not take one."""
    object.__setattr__(result, "_return_value", value)
    return result


def described(error: BaseException) -> tuple[str, str]:
    """Return the path of an error's class, and its traceback."""
    return f"{type(error).__module__}.{type(error).__qualname__}", "".join(format_exception(error))


def _as_configured(time: datetime | None) -> datetime | None:
    """Return a time in the form of `timezone.now()`, which is naive without `USE_TZ`."""
    if time is None or settings.USE_TZ or timezone.is_naive(time):
        return time
    return timezone.make_naive(time, timezone.get_default_timezone())
