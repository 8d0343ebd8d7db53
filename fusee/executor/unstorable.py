"""The error of a step whose function has returned a value that cannot be stored (ST-14).

The opening of its message marks such an error. Unlike a new field, that passes from step processes
and step workers to an engine of any release.
"""

import re

from fusee.base.errors import PayloadError, StepFailed

_OPENING = "step '{}' has run, but its result cannot be stored"
_MARKED = re.compile(_OPENING.format(".+") + ": ")


def unstorable_text(step: str, reason: str) -> str:
    """Return a message that says first that the function has run."""
    return f"{_OPENING.format(step)}: {reason}"


def mark_unstorable[E: BaseException](error: E, step: str) -> E:
    """Give one of Fusee's own errors that message, and return it."""
    if not is_unstorable(error):
        error.args = (unstorable_text(step, str(error) or type(error).__name__),)
    return error


def is_unstorable(error: BaseException) -> bool:
    """Return whether an attempt has failed only because its result cannot be stored."""
    if not isinstance(error, PayloadError | StepFailed | MemoryError | RecursionError):
        return False
    text = error.args[0] if error.args else None
    return isinstance(text, str) and _MARKED.match(text) is not None
