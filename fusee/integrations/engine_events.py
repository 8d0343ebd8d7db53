"""Listen to the events of any SQLAlchemy engine or connection."""

from typing import Any

import sqlalchemy as sa
from sqlalchemy import event, exc
from sqlalchemy.event import registry


def listen(target: sa.Engine | sa.Connection, name: str, listener: Any, **options: Any) -> None:
    """Add a listener, as `event.listen` does.

    SQLAlchemy 2.0.30 refuses a target that inherits its listeners through two objects, such as a
    connection of an engine from `execution_options()`. Only its check is wrong, so this skips it.
    """
    try:
        event.listen(target, name, listener, **options)
    except exc.InvalidRequestError:
        _unchecked(target, name, listener).listen(**options)


def ensure_listener(target: sa.Engine | sa.Connection, name: str, listener: Any) -> None:
    """Add a listener, unless the target already has it."""
    try:
        is_present = event.contains(target, name, listener)
    except exc.InvalidRequestError:
        is_present = _unchecked(target, name, listener).contains()
    if not is_present:
        listen(target, name, listener)


def _unchecked(target: Any, name: str, listener: Any) -> Any:
    return registry._EventKey(target, name, listener, target)  # pyright: ignore[reportPrivateUsage]
