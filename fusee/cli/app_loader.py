"""Load the workflows that a `MODULE:ATTR` argument names."""

import importlib
import os
import sys
import traceback
from collections.abc import Iterable
from operator import attrgetter
from types import ModuleType
from typing import Any, cast

import click

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.sdk.registry import chain_of
from fusee.sdk.workflow import Workflow
lazy from fusee.sdk.interceptors import Interceptor

_FORM = "name it as MODULE:ATTR, for example shop.app:workflows"
_INTERCEPTOR_FORM = "name it as MODULE:ATTR, for example shop.app:interceptors"

interceptors_option = click.option(
    "--interceptors",
    metavar="MODULE:ATTR",
    help="The application's list of interceptors, or a single one.",
)


def load_workflows(target: str) -> list[Workflow[Any, Any]]:
    """Import and return the workflows that `target` names, or fail with a usage error."""
    module_name, path = split_target(target)
    module = load_module(module_name)
    value: Any = module
    for part in path.split("."):
        try:
            value = getattr(value, part)
        except AttributeError:
            raise _usage(f"{module_name} has no attribute {path!r}; {_known(module)}") from None
    if isinstance(value, Workflow):
        return [value]
    if isinstance(value, Iterable) and not isinstance(value, (str, bytes)):
        items = list(cast("Iterable[Any]", value))
        if items and all(isinstance(item, Workflow) for item in items):
            return items
    raise _usage(
        f"{target} is {_described(value)}; it must be a function decorated with @fusee.workflow,"
        f" or a list of such functions; {_known(module)}"
    )


def load_interceptors(target: str | None) -> list[Interceptor]:
    """Import and return the interceptors that `target` names, or fail with a usage error."""
    if target is None:
        return []
    module_name, _, path = target.partition(":")
    if not (module_name and path):
        raise _usage(f"{target!r} names no interceptors; {_INTERCEPTOR_FORM}")
    module = load_module(split_target(target)[0], _INTERCEPTOR_FORM)
    try:
        value: Any = attrgetter(path)(module)
    except AttributeError:
        raise _usage(f"{module_name} has no attribute {path!r}") from None
    found: list[Any] = [*value] if isinstance(value, list | tuple) else [value]
    try:
        chain_of(found)
    except TypeError as error:
        raise _usage(f"{target}: {error}") from None
    return found


def interceptors_arguments(target: str | None) -> list[str]:
    """Return the option `--interceptors` as arguments for a child process."""
    return [] if target is None else [f"--interceptors={target}"]


def split_target(target: str) -> tuple[str, str]:
    """Split `MODULE:ATTR` into its two parts, or fail with a usage error."""
    module_name, colon, path = target.partition(":")
    if not (module_name and colon and path):
        raise _usage(f"{target!r} names no workflows; {_FORM}")
    # Like `python -m`, look for modules in the working directory.
    if "" not in sys.path:
        sys.path.insert(0, "")
    return module_name, path


def load_module(name: str, form: str = _FORM) -> ModuleType:
    """Import a module, or fail with a usage error. `form` says how to name it."""
    try:
        return importlib.import_module(name)
    except ModuleNotFoundError as error:
        is_path = "/" in name or (name.endswith(".py") and os.path.isfile(name))
        if is_path:
            raise _usage(f"{name!r} is a path, not a module; {form}") from None
        if error.name is not None and (name == error.name or name.startswith(f"{error.name}.")):
            raise _usage(
                f"there is no module {error.name!r} here; run this in the project's directory, or"
                " install the project"
            ) from None
        raise _failed(name, error) from error
    except (Exception, SystemExit) as error:
        raise _failed(name, error) from error


def _failed(name: str, error: BaseException) -> CommandFailed:
    trace = "".join(traceback.format_exception(error)).rstrip()
    return _usage(f"importing {name} failed\n{trace}")


def _known(module: ModuleType) -> str:
    names = sorted(n for n, value in vars(module).items() if isinstance(value, Workflow))
    return f"workflows in {module.__name__}: {', '.join(names) or 'none'}"


def _described(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 80 else f"a {type(value).__name__}"


def _usage(text: str) -> CommandFailed:
    return CommandFailed(ExitCode.USAGE, text)
