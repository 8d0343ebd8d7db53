"""Tell code that has no `Environment` whether it runs in the simulator."""

from threading import get_ident

THREADS: set[int] = set()
"""The thread of the running simulation, if there is one."""


def is_simulated() -> bool:
    """Return whether the caller runs in a simulation, which refuses threads, sockets and sleeps."""
    return get_ident() in THREADS
