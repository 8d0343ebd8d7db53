"""What the journal of a run says about other runs: its children, its waiters and its outbox.

`Links` is a cache of the journal. It is built once while a run is in memory and then updated with
each new record, so a message costs the same however many children a run has (OB-7).
"""

from collections import OrderedDict
from collections.abc import Iterable, Iterator

import msgspec

from fusee.base.limits import CHILD_DEPTH_MAX, OPEN_CHILDREN_MAX
from fusee.record.kinds import (
    AnyRecord,
    ChildEnded,
    ChildLink,
    ChildrenInherited,
    ChildReopened,
    ChildScheduled,
    ChildStarted,
    ClosePolicy,
    Completed,
    MessageScheduled,
    OpKind,
    OpRef,
    ParentNotified,
    Reset,
    Status,
    WaiterAdded,
)

LinkKey = tuple[int, int]
"""The ordinal of the run that called `ctx.child`, and the position of the call. The key stays the
same when a later run of the ID takes over the child."""
_STOPPING = (ClosePolicy.TERMINATE, ClosePolicy.CANCEL)


class ChildLimits(msgspec.Struct, frozen=True):
    """The limits on children. They apply only to new starts, so processes may differ in them."""

    open_children: int = OPEN_CHILDREN_MAX
    depth: int = CHILD_DEPTH_MAX


class Links:
    """The children, the waiters and the undelivered messages of one run."""

    __slots__ = (
        "_last_result_us",
        "awaited",
        "cancelled",
        "children",
        "closing",
        "copied",
        "id_bytes",
        "is_due",
        "is_notice_posted",
        "joined_by_source",
        "loaded_to",
        "longest_gap_us",
        "must_end_first",
        "must_notify",
        "ordinal",
        "posted_count",
        "posted_to",
        "refusals",
        "reserved",
        "started_count",
        "unchecked",
        "unsent",
        "waiters",
    )

    def __init__(self, ordinal: int) -> None:
        self.ordinal = ordinal
        # To find its first or last entry, a plain dict scans all those that were removed.
        self.unsent: dict[int, ChildScheduled | MessageScheduled] = OrderedDict()
        """By position, the messages that have no receipt yet, in the order of their calls."""
        self.children: dict[LinkKey, ChildLink] = {}
        """The runs whose end this run has not recorded yet."""
        self.awaited: dict[int, LinkKey] = {}
        """By position, the key of each child whose result goes to an operation of this run."""
        self.refusals: dict[int, bytes] = {}
        """By position, the recorded error of each start that was refused."""
        self.waiters: dict[OpRef, bool] = {}
        """The operations of other runs, apart from its parent's, that wait for this run's end.
        True stands for one that then waits for the next chain of the ID (QU-13)."""
        self.unchecked: list[LinkKey] = []
        """Children that a reset has re-attached. They may have ended before it (CH-5)."""
        self.copied: dict[LinkKey, ChildLink] = {}
        """The children that a reset has copied, open or not. One whose end was copied may have
        been retried while no run of this ID was open (CH-8)."""
        self.cancelled: set[int] | None = None
        """The positions of the copied children and starts whose cancellation has its receipt
        (CH-5)."""
        self.joined_by_source: set[int] | None = None
        """In a fork, the positions of the calls whose runs its source had only joined (CH-5)."""
        self.must_end_first: set[str] | None = None
        """The IDs of the inherited children with that mark, until any call has their end (CH-12).
        On a worker, a look-up may get it before the inherited link does."""
        self.must_notify = False
        """The run is a retried or reset child, and its parent has not acknowledged that (CH-7)."""
        self.is_notice_posted = False
        """On a worker: that notice was put into a channel."""
        self.closing: Iterator[OpRef | ChildLink] | None = None
        """For a closed run, the receivers that its outbox has not reached yet."""
        self.is_due = False
        """The outbox has work, which comes before the run's next turn."""
        self.loaded_to = 0
        """Unsent messages up to this position were read from the journal. A worker may have
        delivered them without committing their receipts (OB-10)."""
        self.posted_to = 0
        self.posted_count = 0
        """On a worker: the last position that was put into a channel, and how many of the run's
        messages are in channels now."""
        self.reserved: dict[int, int] = {}
        """By position, the size of the ID of each start that is in a channel (CH-6)."""
        self.id_bytes = 0
        """The total size of the IDs in `children` and `reserved`."""
        self.started_count = 0
        self.longest_gap_us = 0
        """The longest time that the run has waited between two results of its children."""
        self._last_result_us = 0

    def add(self, records: Iterable[AnyRecord]) -> None:
        """Update the links with records that were appended to the journal."""
        for record in records:
            if type(record) is Completed:
                self._complete(record)
            elif type(record) is ChildScheduled or type(record) is MessageScheduled:
                self.unsent[record.position] = record
            elif type(record) is ChildStarted:
                self._start(record)
            elif type(record) is ChildEnded:
                self._end((record.origin, record.position))
            elif type(record) is ChildrenInherited:
                for link in record.children:
                    self._insert(link, is_copied=record.ordinal != self.ordinal)
            elif type(record) is WaiterAdded:
                self.waiters[record.waiter] = record.is_next
            elif type(record) is ChildReopened:
                if (record.link.origin, record.link.position) not in self.children:
                    self._insert(record.link, is_copied=record.ordinal != self.ordinal)
            elif type(record) is Reset:
                self.must_notify = record.notifies_parent
            elif type(record) is ParentNotified:
                self.must_notify = False

    @property
    def has_unposted(self) -> bool:
        """Whether the outbox has a message that is not on its way yet."""
        if self.must_notify:
            return not self.is_notice_posted  # All other messages wait for its receipt.
        return bool(self.unchecked) or next(reversed(self.unsent), 0) > self.posted_to

    def holds(self, origin: int, position: int) -> bool:
        """Return whether this call of `ctx.child` is open, with or without its receipt."""
        call = self.unsent.get(position)
        is_starting = type(call) is ChildScheduled and call.origin == origin
        return is_starting or (origin, position) in self.children

    def reserve(self, call: ChildScheduled) -> None:
        """Count a start against the limits on children until it has its receipt."""
        self.reserved[call.position] = size_bytes = len(call.target.encode())
        self.id_bytes += size_bytes

    def _start(self, record: ChildStarted) -> None:
        self.id_bytes -= self.reserved.pop(record.position, 0)
        call = self.unsent.pop(record.position)
        assert isinstance(call, ChildScheduled), "only a child is started"
        if call.close_policy == ClosePolicy.UNOWNED:
            self.joined_by_source = self.joined_by_source or set()
            self.joined_by_source.add(call.position)
        policy = call.close_policy if record.is_new else ClosePolicy.UNOWNED
        link = ChildLink(
            call.origin, call.position, call.target, record.ordinal, policy, record.is_next
        )
        self._insert(link, is_copied=call.origin != self.ordinal)
        self.awaited[call.position] = call.origin, call.position
        self.started_count += 1
        self._last_result_us = record.at_us

    def _complete(self, record: Completed) -> None:
        key = self.awaited.pop(record.position, None)
        if key is not None:
            self._remove(key)
            self.longest_gap_us = max(self.longest_gap_us, record.at_us - self._last_result_us)
            self._last_result_us = record.at_us
        elif (call := self.unsent.pop(record.position, None)) is None:
            return
        elif isinstance(call, ChildScheduled):
            self.refusals[record.position] = record.payload
            self.id_bytes -= self.reserved.pop(record.position, 0)
        elif call.op == OpKind.CANCEL and (
            call.child in self.unsent or self.awaited.get(call.child) in self.copied
        ):
            self.cancelled = self.cancelled or set()
            self.cancelled.add(call.child)

    def _insert(self, link: ChildLink, *, is_copied: bool) -> None:
        self.children[link.origin, link.position] = link
        self.id_bytes += len(link.workflow_id.encode())
        if link.must_end_first:
            self.must_end_first = self.must_end_first or set()
            self.must_end_first.add(link.workflow_id)
        if is_copied:
            self.unchecked.append((link.origin, link.position))
            self.copied[link.origin, link.position] = link

    def _end(self, key: LinkKey) -> None:
        # A reset copies the end of a reopened child, also if it drops the call or its outcome.
        if key in self.children and self.awaited.get(key[1]) != key:
            self._remove(key)

    def _remove(self, key: LinkKey) -> None:
        workflow_id = self.children.pop(key).workflow_id
        self.id_bytes -= len(workflow_id.encode())
        if self.must_end_first:
            self.must_end_first.discard(workflow_id)

    def owned(self) -> tuple[ChildLink, ...]:
        """Return the open children that this run or an earlier run of its chain has started."""
        return tuple(
            link for link in self.children.values() if link.close_policy != ClosePolicy.UNOWNED
        )

    def receivers(self, parent: OpRef | None, status: int) -> Iterator[OpRef | ChildLink]:
        """Yield everyone to whom the end of the run sends a message: waiters first."""
        yield from self.waiters
        if status == Status.CONTINUED:
            return  # The next run has the same parent and the same children (CH-4).
        if parent is not None:
            yield parent
        for link in (self.copied | self.children).values():
            if link.close_policy in _STOPPING:
                yield link
        for call in self.unsent.values():  # A worker may have delivered these starts (OB-3).
            if type(call) is ChildScheduled and call.close_policy in _STOPPING:
                yield ChildLink(call.origin, call.position, call.target, 0, call.close_policy)
