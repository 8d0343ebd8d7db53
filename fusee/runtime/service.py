"""The interface of the parts that live as long as an open engine."""


class Service:
    """A part that the engine starts, ticks for background work, and closes.

    The engine keeps its services in a list. It starts and ticks them in that order, and closes
    those that have started in the reverse order. All calls come from the application's loop.

    A service's constructor takes the parts that it uses, never the `Runtime` or all `EngineParts`.
    """

    def start(self) -> None:
        """Begin. If this raises, the engine does not open, and `close` is not called."""

    def tick(self) -> None:
        """Do background work. Called about every 50 ms, but never while the engine is idle."""

    def check_space(self) -> None:
        """Tell the core whether the disk is nearly full, if only a tick would do so otherwise."""

    def close(self) -> None:
        """Release everything, within a bounded time and without raising."""

    async def wait_closed(self) -> None:
        """Wait for what `close` has left to finish on the loop."""
