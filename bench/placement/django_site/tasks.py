"""The benchmark's function as a task of Django."""

import importlib

from bench.placement.task_trial import task

as_task = importlib.import_module("django.tasks").task  # Django has no annotations.


@as_task
def note(number: int, sent_ns: int) -> None:
    """See `task_trial.task`."""
    task(number, sent_ns)
