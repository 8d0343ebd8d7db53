"""Set Django up in each new step process, as it is set up in the engine's process."""

import os
from collections.abc import Callable
from functools import partial
from typing import Any

import django
from django.conf import ENVIRONMENT_VARIABLE, settings

from fusee.executor.process_pool import FRAMEWORKS


def set_up_in_step_processes() -> None:
    """Register the setup, unless the settings come from `settings.configure` and have no module."""
    if module := getattr(settings, "SETTINGS_MODULE", None):
        FRAMEWORKS["Django"] = partial(_prepare, module)


def _prepare(module: str) -> Callable[[], None]:
    # A test runner has renamed the databases, and its steps must not write to the real ones.
    databases: dict[str, dict[str, Any]] = settings.DATABASES
    names = {alias: one["NAME"] for alias, one in databases.items() if "NAME" in one}
    return partial(_set_up, module, names)


def _set_up(module: str, database_names: dict[str, Any]) -> None:
    os.environ[ENVIRONMENT_VARIABLE] = module
    for alias, name in database_names.items():
        if alias in settings.DATABASES:
            settings.DATABASES[alias]["NAME"] = name
    django.setup()
