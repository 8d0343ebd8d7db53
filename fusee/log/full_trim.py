"""An operator's request to remove all log that was written until now (S-26)."""


class FullTrim:
    """Passes such requests to one log. Each counter has one writing thread."""

    __slots__ = ("begun", "done", "requested")

    def __init__(self) -> None:
        self.requested = 0
        """The engine's thread counts the requests."""
        self.begun = self.done = 0
        """The log's thread notes the last request that it has taken, and that it has fulfilled."""

    @property
    def is_pending(self) -> bool:
        """Whether the files may still have bytes from before the last request."""
        return self.done < self.requested
