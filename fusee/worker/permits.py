"""Ask the server for the permits of limits, which it counts for all workers (SV-11)."""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from itertools import count

from fusee.base.limits import LIMIT_NAMES_MAX, PERMIT_REQUESTS_MAX
from fusee.engine.steps.permits import LimitInfo, LimitUse, PermitTable, key_digest
from fusee.wire.worker_messages import (
    DeclarePermits,
    PermitsGranted,
    PermitsUsed,
    RequestPermits,
    ReturnPermits,
    ToServer,
)
lazy from fusee.record.kinds import LimitRule


class RemotePermits[W](PermitTable[W]):
    """A worker's table. It keeps the definitions of limits, and leaves the counts to the server.

    `send` drops a message if there is no session. `begin_session` makes up for that.
    """

    is_remote = True

    def __init__(
        self,
        send: Callable[[ToServer], None],
        on_grant: Callable[[W], None],
        on_conflict: Callable[[LimitRule, LimitRule], None],
    ) -> None:
        super().__init__(lambda: 0, on_grant, lambda due_ns: None, on_conflict)
        self._send = send
        self._request_numbers = count(1)
        self._requests: dict[W, RequestPermits] = {}
        """The requests that were sent and not returned, with or without their permits."""
        self._ungranted: dict[int, W] = {}
        self._unsent: OrderedDict[W, RequestPermits] = OrderedDict()
        """The requests beyond the number that the server takes from one session."""

    def begin_session(self) -> None:
        """Tell a server which permits this worker has, and which it still waits for."""
        requests = self._requests.values()
        rules = [self._limits[name].declared for name in sorted(self._registered)]
        held = [request for request in requests if request.number not in self._ungranted]
        self._send(DeclarePermits(rules[:LIMIT_NAMES_MAX], [one for one in held if one.uses]))
        for waiter, request in list(self._requests.items()):
            if request.number in self._ungranted:
                self._send(request)
            elif not request.uses:
                del self._requests[waiter]
        self._send_more()

    def on_granted(self, granted: PermitsGranted) -> None:
        """Let an attempt go on. A grant for one that was withdrawn meanwhile is ignored."""
        if granted.number in self._ungranted:
            self._on_grant(self._ungranted.pop(granted.number))

    def describe(self) -> list[LimitInfo]:
        """Return nothing: the server lists the limits, and has their metrics."""
        return []

    @property
    def waiters(self) -> Iterator[W]:
        """See `PermitTable.waiters`."""
        return iter([*self._ungranted.values(), *self._unsent])

    def request(self, waiter: W, uses: Iterable[LimitUse]) -> None:
        """See `PermitTable.request`. A key may be user data, so the server gets only its digest."""
        if len(self._limits) >= self._forget_at:
            self._forget_unused()
        sent = [(self._limit_of(use.rule).declared, key_digest(use.key)) for use in uses]
        self._unsent[waiter] = RequestPermits(next(self._request_numbers), sent)
        self._send_more()

    def withdraw(self, waiter: W) -> bool:
        """See `PermitTable.withdraw`."""
        if self._unsent.pop(waiter, None) is not None:
            return True
        request = self._requests.get(waiter)
        if request is None or request.number not in self._ungranted:
            return False
        del self._ungranted[request.number]
        self.release(waiter)
        return True

    def started(self, waiter: W) -> None:
        """See `PermitTable.started`. Used tokens are not declared in a later session."""
        request = self._requests.get(waiter)
        if request is not None and any(rule.per_us for rule, _ in request.uses):
            kept = [(rule, key) for rule, key in request.uses if not rule.per_us]
            self._requests[waiter] = RequestPermits(request.number, kept)
            self._send(PermitsUsed(request.number))

    def release(self, waiter: W) -> None:
        """See `PermitTable.release`."""
        request = self._requests.pop(waiter, None)
        if request is not None:
            self._send(ReturnPermits(request.number))
            self._send_more()

    def _send_more(self) -> None:
        while self._unsent and len(self._requests) < PERMIT_REQUESTS_MAX:
            waiter, request = self._unsent.popitem(last=False)
            self._requests[waiter], self._ungranted[request.number] = request, waiter
            self._send(request)
