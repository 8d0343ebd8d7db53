"""A backend for `django.tasks` (docs/integrate/django-tasks.md).

`backend` enqueues tasks and reports their results, `workflow` runs one, and `link` has what the
threads of a process share. `api` chooses between Django's own package and its backport.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.integrations.django.tasks.backend import Backend

__all__ = ["Backend"]


def __getattr__(name: str) -> object:
    # Celery and Huey import the module `tasks` of every app, also where Django has no tasks.
    if name != "Backend":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from fusee.integrations.django.tasks.backend import Backend

    return Backend
