"""`engine.limits`: list the limits of an engine or a group, and change them at run time."""

from collections.abc import Callable
lazy import builtins

from fusee.api.requests import Caller, ChangeLimitRequest, ListLimitsRequest
from fusee.client.actor import attributed
from fusee.sdk.limits import (
    BaseLimit,
    Limit,
    RateLimit,
    check_count,
    check_limit_name,
    check_period,
)
lazy from fusee.embed.loop_bridge import LoopBridge
lazy from fusee.engine.steps.permits import LimitInfo
lazy from fusee.sdk.retry import Duration


class Limits:
    """The limits of an engine. Get it as `engine.limits`. In a group, the primary answers."""

    __slots__ = ("_client", "_new_id")

    def __init__(self, client: Callable[[], Caller], new_id: Callable[[], str]) -> None:
        self._client = client
        self._new_id = new_id

    async def list(self) -> builtins.list[LimitInfo]:
        """Return every known limit with its size and its present use, sorted by name."""
        return await self._client().call(ListLimitsRequest())

    async def set(
        self,
        limit: Limit | RateLimit | str,
        size: int,
        *,
        per: Duration | None = None,
        burst: int | None = None,
    ) -> None:
        """Change a limit, and return once that is durable.

        The change applies to all keys. It replaces what the code declares until `reset` is called,
        also after a restart, a failover or a deploy. Attempts that have their permits keep them.

        Args:
            limit: The limit, or its name.
            size: The new size of a `Limit`, or the new count of a `RateLimit`. With 0, no further
                attempt starts.
            per: The new period of a `RateLimit`. The default keeps the present one.
            burst: The new burst of a `RateLimit`. The default keeps the present one.

        Raises:
            UnknownLimit: There is no such limit, or `per` or `burst` is given for a `Limit`.
            ValueError: A number or the period is invalid, or the limit has a key.
        """
        await self._client().call(
            attributed(change_request(limit, size, per, burst, self._new_id()))
        )

    async def reset(self, limit: Limit | RateLimit | str) -> None:
        """Remove the change of a limit, so that the code's definition applies again.

        Args:
            limit: The limit, or its name.

        Raises:
            UnknownLimit: The engine knows no such limit.
        """
        await self._client().call(
            attributed(ChangeLimitRequest(_name_of(limit), None, self._new_id()))
        )


class SyncLimits:
    """The blocking form of `Limits`. Get it as `engine.sync.limits`."""

    __slots__ = ("_bridge", "_limits")

    def __init__(self, limits: Limits, bridge: LoopBridge) -> None:
        self._limits = limits
        self._bridge = bridge

    def list(self) -> builtins.list[LimitInfo]:
        """Return every known limit; see `Limits.list`."""
        return self._bridge.call(self._limits.list)

    def set(
        self,
        limit: Limit | RateLimit | str,
        size: int,
        *,
        per: Duration | None = None,
        burst: int | None = None,
    ) -> None:
        """Change a limit; see `Limits.set`."""
        self._bridge.call(lambda: self._limits.set(limit, size, per=per, burst=burst))

    def reset(self, limit: Limit | RateLimit | str) -> None:
        """Remove the change of a limit; see `Limits.reset`."""
        self._bridge.call(lambda: self._limits.reset(limit))


def change_request(
    limit: Limit | RateLimit | str,
    size: int,
    per: Duration | None,
    burst: int | None,
    request_id: str,
) -> ChangeLimitRequest:
    """Check the arguments of a change, and return its request."""
    return ChangeLimitRequest(
        _name_of(limit),
        check_count("size", size, least=0),
        request_id,
        0 if per is None else check_period(per),
        0 if burst is None else check_count("burst", burst),
    )


def _name_of(limit: Limit | RateLimit | str) -> str:
    if not isinstance(limit, BaseLimit):
        return check_limit_name(limit)
    if limit.use.key is not None:
        raise ValueError(f"all keys of limit '{limit.name}' have one size; pass it without a key")
    return limit.name
