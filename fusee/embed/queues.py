"""`engine.queues`: list the queues of an engine or a group, and change them at run time."""

from collections.abc import Callable
lazy import builtins

from fusee.api.requests import Caller, ChangeQueueRequest, ListQueuesRequest, QueueVerb
from fusee.client.actor import attributed
from fusee.sdk.queues import Queue, checked_rule
lazy from fusee.embed.loop_bridge import LoopBridge
lazy from fusee.engine.reports.list_types import QueueInfo
lazy from fusee.record.kinds import QueueRule
lazy from fusee.sdk.retry import Duration


class Queues:
    """The queues of an engine. Get it as `engine.queues`.

    Each change takes a queue or its name, and returns once it is durable. It lasts across restarts,
    failovers and deploys. It raises `UnknownQueue` if there is no such queue.
    """

    __slots__ = ("_client", "_new_id")

    def __init__(self, client: Callable[[], Caller], new_id: Callable[[], str]) -> None:
        self._client = client
        self._new_id = new_id

    async def list(self) -> builtins.list[QueueInfo]:
        """Return every queue with its bounds and its present use, sorted by name."""
        return await self._client().call(ListQueuesRequest())

    async def pause(self, queue: Queue | str) -> None:
        """Admit no further run. Runs with a slot go on, and starts are still accepted."""
        await self._change("pause", checked_rule(_name_of(queue)))

    async def resume(self, queue: Queue | str) -> None:
        """Admit runs again."""
        await self._change("resume", checked_rule(_name_of(queue)))

    async def set(
        self,
        queue: Queue | str,
        *,
        concurrency: int | None = None,
        concurrency_per_key: int | None = None,
        rate: int | None = None,
        per: Duration | None = None,
        burst: int | None = None,
        max_waiting: int | None = None,
    ) -> None:
        """Replace some of the bounds that the code declares; see `Queue` for their meaning.

        A bound that is left out keeps its value. Runs that have slots keep them.

        Raises:
            ValueError: A value is invalid, or none is given.
        """
        name = _name_of(queue)
        rule = checked_rule(name, concurrency, concurrency_per_key, rate, per, burst, max_waiting)
        await self._change("set", rule)

    async def reset(self, queue: Queue | str) -> None:
        """Undo `set`. A queue that has no runs, and that the code no longer has, is removed."""
        await self._change("reset", checked_rule(_name_of(queue)))

    async def _change(self, verb: QueueVerb, rule: QueueRule) -> None:
        await self._client().call(
            attributed(ChangeQueueRequest.checked(verb, rule, self._new_id()))
        )


class SyncQueues:
    """The blocking form of `Queues`. Get it as `engine.sync.queues`."""

    __slots__ = ("_bridge", "_queues")

    def __init__(self, queues: Queues, bridge: LoopBridge) -> None:
        self._queues = queues
        self._bridge = bridge

    def list(self) -> builtins.list[QueueInfo]:
        """Return every queue; see `Queues.list`."""
        return self._bridge.call(self._queues.list)

    def pause(self, queue: Queue | str) -> None:
        """Admit no further run; see `Queues.pause`."""
        self._bridge.call(lambda: self._queues.pause(queue))

    def resume(self, queue: Queue | str) -> None:
        """Admit runs again."""
        self._bridge.call(lambda: self._queues.resume(queue))

    def set(
        self,
        queue: Queue | str,
        *,
        concurrency: int | None = None,
        concurrency_per_key: int | None = None,
        rate: int | None = None,
        per: Duration | None = None,
        burst: int | None = None,
        max_waiting: int | None = None,
    ) -> None:
        """Replace some bounds; see `Queues.set`."""
        self._bridge.call(
            lambda: self._queues.set(
                queue,
                concurrency=concurrency,
                concurrency_per_key=concurrency_per_key,
                rate=rate,
                per=per,
                burst=burst,
                max_waiting=max_waiting,
            )
        )

    def reset(self, queue: Queue | str) -> None:
        """Undo `set`; see `Queues.reset`."""
        self._bridge.call(lambda: self._queues.reset(queue))


def _name_of(queue: Queue | str) -> str:
    if not isinstance(queue, Queue):
        return queue
    if queue.options.key:
        raise ValueError(f"all keys of queue {queue.name!r} have one bound; pass it without a key")
    return queue.name
