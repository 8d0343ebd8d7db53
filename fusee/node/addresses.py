"""Let a replica whose address has changed be found, until the group has recorded that (M-15).

    the configuration names a new address ──> the replica also listens there
    Redirect, to every member ──> they connect at the new addresses ──> a primary ──> SetAddresses

A replica connects only to the addresses of its member table, unless an operator redirects it. One
that cannot listen at its recorded address is *displaced*, and connects to nobody. It may be a copy
on another machine, which must not join the group by itself (L-9).
"""

from collections.abc import Callable, Mapping

from fusee.base.addresses import split_address
from fusee.base.logging import logger
from fusee.wire.admin_messages import (
    OperationStarted,
    Redirect,
    RequestRefusal,
    RequestRefusalReason,
)
from fusee.wire.member_table import is_table
lazy from fusee.io.net.peers import Peers

LOGGER = logger("fusee")


class ReplicaAddresses:
    """Decides where a replica listens and connects. Use it on the node's thread."""

    _peers: Peers

    def __init__(
        self,
        configured: str = "",
        *,
        listens_at_both: bool = False,
        check_secured: Callable[[Mapping[str, str]], None] = lambda addresses: None,
    ) -> None:
        """`listens_at_both` is false if the configuration says itself where to listen.

        `check_secured` gets addresses by name, and raises ValueError if the next process could not
        open a directory that records them.
        """
        self.configured = configured
        """This replica's own address in its configuration."""
        self._listens_at_both = listens_at_both
        self._check_secured = check_secured

    async def listen(self, peers: Peers, host: str, port: int) -> int:
        """Listen at the given address and at the configured one, and return the first bound port.

        Raises OSError if neither can be bound.
        """
        self._peers = peers
        if not self._listens_at_both or split_address(self.configured) == (host, port):
            return await peers.listen(host, port)
        try:
            bound = await peers.listen(host, port)
        except OSError as error:
            return await self._listen_displaced(error)
        try:
            await peers.listen(*split_address(self.configured))
        except OSError as error:  # It may be outdated, or another name for the same socket.
            LOGGER.info("listening only at the address in the member table: %s", error)
        return bound

    async def _listen_displaced(self, error: OSError) -> int:
        peers, own = self._peers, self._peers.me.own
        assert own is not None
        bound = await peers.listen(*split_address(self.configured))
        peers.unbound_address = own.address
        LOGGER.diagnose(
            "address-differs",
            "replica %s cannot listen at %s, where its group knows it (%s). It listens at %s, and"
            " waits. If it has moved, and its old process is stopped for good, run: fusee cluster"
            " set-address %s=%s",
            own.name,
            own.address,
            error.__cause__,
            self.configured,
            own.name,
            self.configured,
        )
        return bound

    def redirect(self, asked: Redirect) -> OperationStarted | RequestRefusal:
        """Connect to the members at the requested addresses, for as long as the operator waits."""
        me = self._peers.me
        name = me.own.name if me.own is not None else f"slot {me.slot}"
        if asked.group_id != me.group_id:
            text = f"{name} does not belong to this group"
            return RequestRefusal(RequestRefusalReason.OTHER_GROUP, text)
        if not is_table(asked.members):
            return RequestRefusal(RequestRefusalReason.BAD_TABLE, "the member table is not valid")
        try:
            addresses = {one.incarnation: split_address(one.address) for one in asked.members}
            self._check_secured({one.name: one.address for one in asked.members})
        except ValueError as error:
            return RequestRefusal(RequestRefusalReason.BAD_TABLE, f"on {name}: {error}"[:400])
        self._peers.redirect(addresses, asked.within_ms / 1000)
        return OperationStarted()
