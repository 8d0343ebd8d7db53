"""The list of the engine's errors, whose names the host and the HTTP API send as `type`."""

from __future__ import annotations

import inspect

from fusee.base import errors


def error_list() -> dict[str, dict[str, str | None]]:
    """Return the base and the summary of each error, by name. A base precedes its subclasses."""
    return {
        name: {
            "base": None if cls is errors.FuseeError else cls.__bases__[0].__name__,
            "description": (inspect.getdoc(cls) or "").partition("\n\n")[0].replace("\n", " "),
        }
        for name, cls in vars(errors).items()
        if inspect.isclass(cls) and issubclass(cls, errors.FuseeError)
    }
