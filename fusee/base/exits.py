"""`sys.exit()` in workflow code ends the run, a signal whose handler exits ends the process.

Both come out of the code as SystemExit. If the first ended the process too, it would do so again
whenever the run is replayed, and nobody could open the engine any more. Python calls a handler
with the frame that it interrupts; nobody else gets the frame of his caller.
"""

from __future__ import annotations

from typing import Any, cast


def came_by_signal(error: BaseException) -> bool:
    """Tell whether the handler of a signal raised an error, wherever the code was."""
    trace = error.__traceback__
    interrupted: Any = None
    while trace is not None:
        frame = trace.tb_frame
        if interrupted is not None:
            for value in frame.f_locals.values():
                # Those of `def handler(*args)` are a tuple.
                is_many = type(value) is tuple
                if any(one is interrupted for one in cast("Any", value if is_many else (value,))):
                    return True
        interrupted, trace = frame, trace.tb_next
    return False


def pass_on_exit(error: BaseException) -> None:
    """Raise again what came out of a user's code if it is to end the process (UC-1).

    All else is the error of whom the code was called for, also what is no `Exception`: a
    `CancelledError` needs no more than `result()` of something that was cancelled.
    """
    if isinstance(error, KeyboardInterrupt):
        raise error
    if isinstance(error, SystemExit) and came_by_signal(error):
        raise error
