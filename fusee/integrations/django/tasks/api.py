"""The names of `django.tasks`, or before Django 6.0 those of its backport `django-tasks`.

A project may use both, as Wagtail does on Django 6. Both read the setting `TASKS`, and each asks
the backend for the class of a task. So all tasks of a process belong to the package chosen here.
"""

from importlib import metadata, util
from typing import TYPE_CHECKING

import django

__all__ = [
    "BaseTaskBackend",
    "InvalidTask",
    "Task",
    "TaskContext",
    "TaskError",
    "TaskResult",
    "TaskResultDoesNotExist",
    "TaskResultStatus",
    "normalize_json",
    "signals",
    "task_backends",
]


def _check_backport() -> None:
    version = metadata.version("django-tasks") if util.find_spec("django_tasks") else "0.0"
    if [int(part) for part in version.split(".")[:2]] < [0, 12]:
        raise ImportError(
            "Fusee's backend for tasks needs Django 6.0, or the backport: pip install"
            " 'django-tasks>=0.12'"
        )


if not TYPE_CHECKING and django.VERSION >= (6, 0):  # Only the backport has annotations.
    from django.tasks import signals, task_backends
    from django.tasks.backends.base import BaseTaskBackend
    from django.tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
    from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
    from django.utils.json import normalize_json
else:
    _check_backport()
    from django_tasks import signals, task_backends
    from django_tasks.backends.base import BaseTaskBackend
    from django_tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
    from django_tasks.exceptions import InvalidTaskError as InvalidTask
    from django_tasks.exceptions import TaskResultDoesNotExist
    from django_tasks.utils import normalize_json
