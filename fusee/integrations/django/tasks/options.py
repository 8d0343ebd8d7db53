"""The `OPTIONS` of a backend, and the policy that they give to each task."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from django.conf import settings
from django.db import DEFAULT_DB_ALIAS

from fusee.sdk.retry import Retry
from fusee.sdk.step import make_options, positive_seconds

OPTIONS: dict[str, Any] = {
    "concurrency": 8,
    "database": DEFAULT_DB_ALIAS,
    "engine": {},
    "queues": {},
    "tasks": {},
}
"""The options of a backend, with their defaults."""
_POLICY_OPTIONS = "retry", "timeout", "at_most_once"
"""What `queues` and `tasks` may set for each name."""


class Policy(NamedTuple):
    """How one task is run in one queue."""

    retry: Retry | None
    timeout_s: float | None
    at_most_once: bool


def policy_of(backend: str, queue: str, task: str) -> Policy:
    """Return what this process's settings say about a task. They may lack its backend."""
    options = getattr(settings, "TASKS", {}).get(backend, {}).get("OPTIONS", {})
    given = {**options.get("queues", {}).get(queue, {}), **options.get("tasks", {}).get(task, {})}
    timeout_s = positive_seconds("timeout", given.get("timeout"))
    return Policy(given.get("retry"), timeout_s, bool(given.get("at_most_once")))


def check_options(options: dict[str, Any], queues: Any) -> None:
    """Check a backend's options and its `QUEUES`. Raises `ValueError` or `TypeError`."""
    for name in options.keys() - OPTIONS.keys():
        raise ValueError(f"there is no option {name!r}; the options are {', '.join(OPTIONS)}")
    if options["database"] not in settings.DATABASES:
        raise ValueError(f"the option database names {options['database']!r}, not in DATABASES")
    if not isinstance(options["engine"], Mapping):
        raise TypeError("the option engine is a dict of Fusee's settings, such as {'dir': 'tasks'}")
    if isinstance(queues, str):
        raise TypeError("QUEUES is a list of names, such as ['default', 'mail'], or [] for any")
    for option in ("queues", "tasks"):
        _check_policies(option, options[option])
    for name in options["queues"].keys() - set(queues) if queues else ():
        raise ValueError(f"the option queues names {name!r}, which is not in QUEUES")


def _check_policies(option: str, policies: Any) -> None:
    if not hasattr(policies, "items") or not all(hasattr(v, "items") for v in policies.values()):
        raise TypeError(f"the option {option} has a dict for each name, as {{'timeout': '5m'}}")
    for name, policy in policies.items():
        for unknown in policy.keys() - _POLICY_OPTIONS:
            known = ", ".join(_POLICY_OPTIONS)
            raise ValueError(f"{option}[{name!r}] has no option {unknown!r}, only {known}")
        make_options(**policy)
