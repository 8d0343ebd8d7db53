"""Set Django up in each new step process, as it is set up in the engine's process."""

import os
import pickle
from collections.abc import Callable
from functools import partial
from typing import Any

import django
from django.conf import ENVIRONMENT_VARIABLE, global_settings, settings

from fusee.base.errors import ConfigError
from fusee.executor.process_pool import FRAMEWORKS


def set_up_in_step_processes() -> None:
    """Register the setup."""
    FRAMEWORKS["Django"] = _prepare


def check_settings() -> None:
    """Raise `ConfigError` if a step process could not get the settings."""
    try:
        pickle.dumps(_prepare())
    except Exception as error:
        raise ConfigError(
            f"the values of settings.configure cannot be sent to a step process: {error}; put the"
            " settings into a module, or pass --threads"
        ) from error


def _prepare() -> Callable[[], None]:
    if not (module := getattr(settings, "SETTINGS_MODULE", None)):
        return partial(_configure, _given_settings())
    # A test runner has renamed the databases, and its steps must not write to the real ones.
    databases: dict[str, dict[str, Any]] = settings.DATABASES
    names = {alias: one["NAME"] for alias, one in databases.items() if "NAME" in one}
    return partial(_set_up, module, names)


def _given_settings() -> dict[str, Any]:
    """Return the values of `settings.configure`. Repeating a deprecated default would warn."""
    holder: Any = settings._wrapped  # pyright: ignore[reportAttributeAccessIssue]
    values = {name: getattr(holder, name) for name in dir(holder) if name.isupper()}
    defaults = vars(global_settings)
    return {
        key: one for key, one in values.items() if key not in defaults or one is not defaults[key]
    }


def _configure(given: dict[str, Any]) -> None:
    if not settings.configured:  # A value from the main module has imported that.
        settings.configure(**given)
    django.setup()


def _set_up(module: str, database_names: dict[str, Any]) -> None:
    os.environ[ENVIRONMENT_VARIABLE] = module
    for alias, name in database_names.items():
        if alias in settings.DATABASES:
            settings.DATABASES[alias]["NAME"] = name
    django.setup()
