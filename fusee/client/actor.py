"""The actor of a request: who takes an operator's action, and why (CT-14).

The sender puts both into the request. The engine records them with an action on a run. For an
action that leaves no run, it logs them, and `client.audit` adds them to the audit trail.
"""

import os
import sys
from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, partial
from typing import Any
lazy import getpass

from fusee.base.logging import logger
from fusee.base.names import check_name, check_reason, storable_name
lazy from fusee.api.requests import Request

ACTOR: ContextVar[tuple[str, str] | None] = ContextVar("fusee.actor", default=None)
"""The name and the reason of the innermost `acting_as`."""
HOSTED_PROGRAM = "application"
"""The name under which a host makes the calls of its program."""


@contextmanager
def acting_as(name: str, reason: str = "") -> Generator[None]:
    """Name the person or program that takes the actions inside a `with` block.

        with fusee.acting_as("anna", reason="INC-42"):
            await run.retry()

    The `control_events` of a run, a schedule, a limit or a queue show both, and so does the error
    about a deleted run or schedule. Without such a block, the name is `user@host` of this process,
    and a signal has none.

    Args:
        name: Who acts, in at most 256 bytes. It is stored without encryption.
        reason: Why, in at most 1,000 characters. A reason that is passed to a call replaces it.

    Raises:
        ValueError: The name is blank, or one of the texts is too long.
    """
    token = ACTOR.set((check_name(name, what="name of an actor"), check_reason(reason)))
    try:
        yield
    finally:
        ACTOR.reset(token)


def attributed[Q: "Request[Any]"](request: Q, reason: str = "") -> Q:
    """Return a request with its actor: that of `acting_as`, or else the user of this process."""
    if getattr(request, "by", ""):
        return request  # An earlier sender has decided.
    name, default_reason = ACTOR.get() or (_default_name(), "")
    return request.with_actor(name, check_reason(reason) or default_reason)


def _default_name() -> str:
    # A simulation must write the same bytes on every machine. A command does not load asyncio.
    events: Any = sys.modules.get("asyncio.events")
    loop = events and events._get_running_loop()
    return getattr(loop, "simulated_user", None) or process_user()


@cache
def process_user() -> str:
    """Return `user@host` of this process. Under `sudo`, the user is the one who has called it."""
    try:
        user = os.environ.get("SUDO_USER") or getpass.getuser()
    except KeyError, OSError:  # Containers run users without a name.
        user = str(os.getuid())
    return storable_name(f"{user}@{os.uname().nodename}")


def log_action(text: str, by: str, reason: str) -> None:
    """Log a durable action that leaves no run to show it. `text` continues "NAME has ...".

    The audit trail is bounded, so the line is a warning, which Python prints even if logging is not
    set up. A program's routine calls have its own name and no reason, and stay quiet.
    """
    log = logger("fusee.audit")
    is_routine = by in (_default_name(), HOSTED_PROGRAM) and not reason
    write = log.info if is_routine else partial(log.diagnose, "operator-action")
    why = f", with the reason {reason!r}" if reason else ""
    write("audit: %r has %s%s", by or "an unnamed client", text, why)
