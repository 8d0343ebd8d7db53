"""`Backend`, which enqueues a task as a row of the outbox, and reads its result from its run."""

import os
import re
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from msgspec.structs import replace

import fusee
from fusee.api.requests import ControlRequest
from fusee.base.names import check_name
from fusee.integrations.django.tasks import api
from fusee.integrations.django.tasks.call import Call, as_json, find_task, result_of
from fusee.integrations.django.tasks.link import ANSWER_S, Link
from fusee.integrations.django.tasks.options import OPTIONS, check_options, policy_of
from fusee.integrations.django.tasks.results import decoded, result_of_row, result_of_run
from fusee.integrations.django.tasks.signatures import mismatch_of, shape_of
from fusee.integrations.django.tasks.workflow import pool_of, run_task

_RESULT_ID = re.compile(r"task-[0-9a-f]{32}")
_MEMO_FIELDS = "task", "backend", "queue", "priority", "enqueued_at", "run_after"
_DELIVERY_POLL_S = 0.05
_links: dict[str, Link] = {}
"""By a backend's alias and options. Django creates a backend for each thread or request."""


class Backend(api.BaseTaskBackend):
    """A backend for `django.tasks`. Name it in the setting `TASKS`; Django creates it.

    A task is enqueued if, and only if, the current transaction commits. `manage.py fusee_tasks`
    runs each task at least once, unless it has the option `at_most_once`.

    Args:
        alias: The backend's key in `TASKS`.
        params: Its entry there. `OPTIONS` may have `concurrency`, `database`, `engine`, `queues`
            and `tasks`.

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
        names, concurrency = params.get("QUEUES", ["default"]), self._options["concurrency"]
        try:
            check_options(self._options, names)
            listed = names or ["default", *self._options["queues"]]
            self._queues = {name: fusee.Queue(name, concurrency=concurrency) for name in listed}
            self._unlisted = None
            if not names:  # The engine knows its queues in advance, so other names are keys of one.
                self._unlisted = fusee.Queue(pool_of(alias), concurrency_per_key=concurrency)
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: {error}") from None

    def enqueue(self, task: api.Task[..., Any], args: Any, kwargs: Any) -> api.TaskResult[Any]:
        """Write a call of the task to the outbox. This needs no engine."""
        self.validate_task(task)  # pyright: ignore[reportUnknownMemberType]
        find_task(task.module_path)
        now, result_id = datetime.now(UTC), f"task-{os.urandom(16).hex()}"
        due = None if task.run_after is None else task.run_after.astimezone(UTC)
        args, kwargs = as_json(args), as_json(kwargs)
        name = check_name(task.queue_name, what="name of a queue")
        policy = policy_of(self.alias, name, task.module_path)
        call = Call(
            task.module_path,
            self.alias,
            name,
            int(task.priority),
            now,
            due,
            is_listed=name in self._queues,
            fits=not mismatch_of(task, args, kwargs),
            shape=shape_of(task.func),
            timeout_s=policy.timeout_s,
            at_most_once=policy.at_most_once,
        )
        result = result_of(result_id, call, args, kwargs, api.TaskResultStatus.READY)
        outbox = self._link().database.options(
            queue=self._queues.get(name) or (self._unlisted and self._unlisted.key(name)),
            priority=call.priority,
            delay=max((due or now) - now, timedelta(0)),
            memo=msgspec.to_builtins({field: getattr(call, field) for field in _MEMO_FIELDS}),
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
            return result_of_row(*found)
        try:
            return result_of_run(self._link(), result_id)
        except fusee.RunNotFound:
            raise api.TaskResultDoesNotExist(result_id) from None

    def cancel(self, result: api.TaskResult[Any]) -> None:
        """Cancel a task, which Django then reports as `FAILED`. A finished one stays as it is.

        A task that waits never runs. The process of a running one is killed after two seconds.

        Args:
            result: What `enqueue` or `get_result` has returned.

        Raises:
            TaskResultDoesNotExist: There is no such task.
            EngineError: The task has left the outbox, and no engine answers.
        """
        link, until_s = self._link(), time.monotonic() + ANSWER_S
        while (found := link.database.find(result.id)) is not None:
            start, refusal = found
            if refusal:
                return
            with transaction.atomic(self._options["database"]):
                if link.database.take_back(result.id):
                    call, args, kwargs = decoded(start.input)
                    # Its run only keeps the result, so it needs no queue and no delay.
                    cancelled = replace(call, stage="cancelled")
                    link.database.start(run_task, result.id, cancelled, args, kwargs)
                    return
            with suppress(fusee.RunNotFound):
                _cancel_run(link, result.id)
                return
            if time.monotonic() > until_s:
                raise fusee.EngineError(f"the task {result.id} is being delivered; try again")
            time.sleep(_DELIVERY_POLL_S)
        try:
            _cancel_run(link, result.id)
        except fusee.RunNotFound:
            raise api.TaskResultDoesNotExist(result.id) from None

    def _engine_queues(self) -> list[fusee.Queue]:
        return [*self._queues.values(), *filter(None, [self._unlisted])]

    def _link(self) -> Link:
        key = f"{self.alias} {self._options['database']} {self._options['engine']}"
        if key not in _links:
            if not apps.is_installed("fusee.integrations.django"):
                raise ImproperlyConfigured(
                    "add 'fusee.integrations.django' to INSTALLED_APPS, and run `manage.py migrate`"
                )
            link = Link(self.alias, self._options["database"], self._options["engine"])
            _links.setdefault(key, link)
        return _links[key]


def _cancel_run(link: Link, result_id: str) -> None:
    with suppress(fusee.WorkflowFinished):
        link.call(ControlRequest(result_id, None, "cancel", request_id=os.urandom(16)))
