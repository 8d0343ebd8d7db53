"""The interface between a worker and its connections. `sockets` implements it for real ones."""

from collections.abc import Sequence
from typing import Protocol


class ConnectFailed(Exception):
    """No session could be opened at an address. The message says why."""

    def __init__(self, text: str, *, is_final: bool = False) -> None:
        super().__init__(text)
        self.is_final = is_final
        """Whether trying again is useless until someone changes the configuration."""


class Receiver(Protocol):
    """Takes the events of one connection, on the engine's event loop."""

    def data_received(self, data: bytes) -> None:
        """Take the next bytes from the server."""
        ...

    def connection_lost(self, exc: Exception | None) -> None:
        """The connection has ended, and no more bytes follow."""
        ...


class Connection(Protocol):
    """An open connection. No method blocks, or calls the receiver."""

    def write(self, data: bytes) -> None:
        """Send bytes, and buffer those that cannot be sent at once."""
        ...

    def close(self) -> None:
        """Close the connection after the buffered bytes. The receiver is told when it is closed."""
        ...

    def abort(self) -> None:
        """Close the connection at once, and drop the buffered bytes."""
        ...


class Connector(Protocol):
    """Opens connections to the servers of one group."""

    @property
    def addresses(self) -> Sequence[str]:
        """The servers, in the form in which messages name them."""
        ...

    async def connect(self, address: str, receiver: Receiver) -> Connection:
        """Connect to one of `addresses`. Raises `ConnectFailed`, and may be cancelled."""
        ...
