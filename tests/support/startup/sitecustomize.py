"""Choose the event loop of a test process and of its children, for `pytest --loop`.

Python imports this module at start-up when its directory is on PYTHONPATH. It imports nothing
from the tests, because a child process may not have them on its path.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable

VARIABLE = "TEST_EVENT_LOOP"


def set_loop_factory(factory: Callable[[], asyncio.AbstractEventLoop]) -> None:
    """Make `asyncio.run`, `Runner` and `new_event_loop` take their loops from a factory.

    An event loop policy would do the same, but policies are deprecated from Python 3.14 on.
    """
    asyncio.new_event_loop = asyncio.events.new_event_loop = factory


def use_loop(library: str) -> None:
    """Make this process use only "asyncio" or only "uvloop", wherever code names no loop."""
    if library == "uvloop":
        import uvloop

        set_loop_factory(uvloop.new_event_loop)
    else:
        sys.modules["uvloop"] = None  # As if it were not installed: a node would prefer it.


if VARIABLE in os.environ:
    use_loop(os.environ[VARIABLE])
