"""Deliberate bugs in `fusee.loop`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="eviction_compensates",
        description="A run that leaves memory sees an ordinary exception, and compensates.",
        module="fusee.loop.evict",
        fragment="class Evicted(BaseException):",
        instead="class Evicted(Exception):",
        level="full",
        scenario="leaving_memory_is_silent",
    ),
)
