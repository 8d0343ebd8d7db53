"""A backend for `django.tasks` (docs/integrate/django-tasks.md).

`backend` enqueues and cancels tasks, `results` reads what has become of them, and `call` is what is
stored of one. `workflow` decides when a task runs, and `execution` calls it, if `signatures` finds
that its arguments fit. `options` reads the settings, `link` has what the threads of a process
share, and `api` chooses between Django's own package and its backport.
"""

__all__ = ["Backend"]

try:
    from fusee.integrations.django.tasks.backend import Backend
except ImportError as error:
    # Celery imports the module `tasks` of every app, also where Django has no tasks. So only the
    # use of the backend may fail.
    _missing = error

    def __getattr__(name: str) -> object:
        if name == "Backend":
            raise _missing
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
