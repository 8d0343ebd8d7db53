"""`Backend`, which enqueues a task as a row of the outbox, and reads its result from its run."""

import os
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import msgspec
from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, transaction

import fusee
from fusee.api.requests import JournalPageRequest, ResultRequest, ShowRequest
from fusee.integrations.django.tasks import api
from fusee.integrations.django.tasks.link import Link
from fusee.integrations.django.tasks.workflow import (
    Call,
    as_json,
    find_task,
    result_of,
    run_task,
    task_error,
    with_value,
)
lazy from fusee.engine.reports.describe import RunInfo

OPTIONS: dict[str, Any] = {"concurrency": 8, "database": DEFAULT_DB_ALIAS, "engine": {}}
"""The options of a backend, with their defaults."""
_RESULT_ID = re.compile(r"task-[0-9a-f]{32}")
_ENDINGS = {
    fusee.RunStatus.CANCELLED: "fusee.WorkflowCancelled",
    fusee.RunStatus.TERMINATED: "fusee.WorkflowTerminated",
    fusee.RunStatus.TIMED_OUT: "fusee.WorkflowTimedOut",
}
_links: dict[str, Link] = {}
"""By a backend's alias and options. Django creates a backend for each thread or request."""


class Backend(api.BaseTaskBackend):
    """A backend for `django.tasks`. Name it in the setting `TASKS`; Django creates it.

    A task is enqueued if, and only if, the current transaction commits. `manage.py fusee_tasks`
    runs each task at least once.

    Args:
        alias: The backend's key in `TASKS`.
        params: Its entry there. `OPTIONS` may have `concurrency`, `database` and `engine`.

    Raises:
        ImproperlyConfigured: An option is invalid, or Fusee's app is not installed.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)  # pyright: ignore[reportUnknownMemberType]
        self._options = OPTIONS | params.get("OPTIONS", {})
        try:
            self._queues = _checked_queues(params.get("QUEUES", ["default"]), self._options)
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: {error}") from None

    def enqueue(self, task: api.Task[..., Any], args: Any, kwargs: Any) -> api.TaskResult[Any]:
        """Write a call of the task to the outbox. This needs no engine."""
        self.validate_task(task)  # pyright: ignore[reportUnknownMemberType]
        find_task(task.module_path)
        now, result_id = datetime.now(UTC), f"task-{os.urandom(16).hex()}"
        due = None if task.run_after is None else task.run_after.astimezone(UTC)
        call = Call(task.module_path, self.alias, task.queue_name, int(task.priority), now, due)
        args, kwargs = as_json(args), as_json(kwargs)
        result = result_of(result_id, call, args, kwargs, api.TaskResultStatus.READY)
        outbox = self._link().database.options(
            queue=self._queues[call.queue],
            priority=call.priority,
            delay=max((due or now) - now, timedelta(0)),
            memo=msgspec.to_builtins(call),
        )
        with transaction.atomic(self._options["database"]):
            outbox.start(run_task, result_id, call, args, kwargs)
        api.signals.task_enqueued.send(type(self), task_result=result)  # pyright: ignore[reportUnknownMemberType]
        return result

    def get_result(self, result_id: str) -> api.TaskResult[Any]:
        """Return the state of a task. Once it has left the outbox, this asks the engine."""
        if not _RESULT_ID.fullmatch(str(result_id)):
            raise api.TaskResultDoesNotExist(result_id)
        # The outbox comes first, because the relay deletes a row only after its run has started.
        if (found := self._link().database.find(result_id)) is not None:
            start, refusal = found
            if not refusal:
                return result_of(result_id, *_decoded(start.input), api.TaskResultStatus.READY)
            errors = [task_error("fusee.EngineError", f"the engine refused the task: {refusal}")]
            failed = api.TaskResultStatus.FAILED
            return result_of(result_id, *_decoded(start.input), failed, errors=errors)
        try:
            return _result_of_run(self._link(), result_id)
        except fusee.RunNotFound:
            raise api.TaskResultDoesNotExist(result_id) from None

    def _link(self) -> Link:
        key = f"{self.alias} {self._options}"
        if key not in _links:
            if not apps.is_installed("fusee.integrations.django"):
                raise ImproperlyConfigured(
                    "add 'fusee.integrations.django' to INSTALLED_APPS, and run `manage.py migrate`"
                )
            link = Link(self.alias, self._options["database"], self._options["engine"])
            _links.setdefault(key, link)
        return _links[key]


def _checked_queues(names: Any, options: dict[str, Any]) -> dict[str, fusee.Queue]:
    """Check the options, and return the queues by name. Raises `ValueError` or `TypeError`."""
    for name in options.keys() - OPTIONS.keys():
        raise ValueError(f"there is no option {name!r}; the options are {', '.join(OPTIONS)}")
    if options["database"] not in settings.DATABASES:
        raise ValueError(f"the option database names {options['database']!r}, not in DATABASES")
    if not isinstance(options["engine"], Mapping):
        raise TypeError("the option engine is a dict of Fusee's settings, such as {'dir': 'tasks'}")
    if not names or isinstance(names, str):
        raise ValueError("QUEUES must list the name of every queue, such as ['default', 'mail']")
    return {name: fusee.Queue(name, concurrency=options["concurrency"]) for name in names}


def _decoded(data: bytes) -> tuple[Call, list[Any], dict[str, Any]]:
    """Return the input of a run, or that of its step."""
    args, kwargs = run_task.signature.decode_call(data)
    given = dict(zip(("call", "args", "kwargs"), args, strict=False)) | kwargs
    return given["call"], given["args"], given["kwargs"]


def _result_of_run(link: Link, result_id: str) -> api.TaskResult[Any]:
    info, journal = link.call(ShowRequest(result_id, None, with_journal=True))
    if info.workflow != run_task.name:
        raise api.TaskResultDoesNotExist(result_id)
    step = next((entry for entry in journal if entry.position == 1), None)
    given = _waiting_input(link, info) if step is None else _decoded(step.input.encode())
    started_at = None if step is None else step.at
    result = partial(
        result_of, result_id, *given, started_at=started_at, finished_at=info.closed_at
    )
    status = api.TaskResultStatus
    if info.status is fusee.RunStatus.RUNNING:
        waits = step is None or info.state == "queued"
        return result(status.READY if waits else status.RUNNING)
    if info.status is fusee.RunStatus.COMPLETED:
        _, closed = link.call(ResultRequest(result_id, info.ordinal, is_exact=True))
        value = run_task.signature.result_codec.decode_stored(closed.payload)
        return with_value(result(status.SUCCESSFUL), value)
    if info.status is fusee.RunStatus.FAILED and (failure := info.failure) is not None:
        error = task_error(f"{failure.module}.{failure.type}", str(failure))
    else:
        text = f"the run has ended as {info.status}: {info.close_reason or 'no reason was given'}"
        error = task_error(_ENDINGS.get(info.status, "fusee.WorkflowFailed"), text)
    return result(status.FAILED, errors=[error])


def _waiting_input(link: Link, info: RunInfo) -> tuple[Call, list[Any], dict[str, Any]]:
    """Return the input of a run that has no step yet. The engine shortens a large one."""
    page = link.call(JournalPageRequest(info.id, info.ordinal, 1, 1))
    try:
        return _decoded(page.input.encode())
    except fusee.PayloadError:
        return msgspec.convert(info.memo, Call), [], {}
