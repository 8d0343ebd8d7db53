"""The messages that one run sends to the runs of another ID, and their receipts.

A message holds all that its receiver needs to know about the sender, and a receipt all that the
sender needs to know about the receiver. The two may therefore be in different processes (SV-10).

Between workers these are sent as msgpack arrays. Tags are never reused, and fields are only
appended, with a default.
"""

import msgspec

from fusee.record.kinds import ChildScheduled, Completed, OpRef

OLD_ANCESTOR = ("", 0)
"""Among `ancestor_slots`, it says that one belongs to a run from below format level 6 (QU-7)."""


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base class of the messages. `sender` names the operation that the message belongs to."""

    sender: OpRef


class Lineage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Which calls of the earlier runs of an ID belong to the past of its newest run (CH-11).

    `first` is the first run of the chain. The other fields are those of the run's `Reset`.
    """

    first: int
    first_source: int = 0
    keys: tuple[tuple[int, int], ...] = ()

    def has_dropped(self, call: OpRef) -> bool:
        """Return whether a new start or a reset has left a call of this ID behind."""
        if call.ordinal < self.first:
            return True
        if not 0 < self.first_source <= call.ordinal:
            return False  # The caller has continued as new, so its calls still count.
        return any(since <= call.position and call.ordinal < owner for since, owner in self.keys)


class StartChild(Message, frozen=True, tag="start"):
    """Start a child, or attach the call to an existing run. `sender.depth` is the child's depth."""

    call: ChildScheduled
    trace_context: dict[str, str]
    ancestor_slots: tuple[tuple[str, int], ...] = ()
    headers: bytes = b""
    lineage: Lineage | None = None
    """Set if the code has given no `reuse`, so that of `call` does not count. From format level 9
    on."""


class SendSignal(Message, frozen=True, tag="signal"):
    """Record a signal."""

    at_us: int
    """When the code sent it. A repeat is not looked for in runs that had ended by then."""
    child: int | None
    """The ordinal of a run in the chain that is meant, or 0 if that chain has ended. None means
    the open run of the ID."""
    name: str
    payload: bytes


class StopRun(Message, frozen=True, tag="stop"):
    """Cancel or terminate a run. `at_us` and `child` are as in `SendSignal`."""

    at_us: int
    child: int | None
    reason: str
    terminates: bool
    owner: OpRef | None = None
    """A child is stopped only if this call has started it. Otherwise the receipt has `parent`."""


class WatchChild(Message, frozen=True, tag="watch"):
    """Return the result of a child that a reset has re-attached, or send it at its end (CH-5)."""

    child: int
    is_next: bool = False
    """The call waits for the chain that follows that of `child` (QU-13)."""
    is_joined: bool = False
    """The sender is a fork whose source had not started that run. Earlier releases ignore this."""


class ClosePolicyDue(Message, frozen=True, tag="close"):
    """Terminate or cancel the open run that the sender's call has started (CH-3)."""

    terminates: bool
    reason: str


class ReopenChild(Message, frozen=True, tag="reopen"):
    """A retry or a reset has started run `ordinal` of the child of the call `sender` (CH-7).

    It is sent to the parent.
    """

    child_id: str
    first_ordinal: int
    ordinal: int
    workflow: str
    memo: bytes = b""
    """The child's memo, if its parent is a schedule (SC-13)."""


class ChildResult(msgspec.Struct, frozen=True, array_like=True, gc=False, tag="result"):
    """The end of a run, for the call `waiter`. Without `outcome`, it asks if that still waits."""

    waiter: OpRef
    ordinal: int
    is_own: bool
    """These two are as in the `Receipt` of the call's start, which this message may overtake."""
    outcome: Completed | None


AnyMessage = (
    StartChild | SendSignal | StopRun | WatchChild | ClosePolicyDue | ChildResult | ReopenChild
)


class Receipt(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The receiver's answer to one message."""

    failure: bytes = b""
    """The encoded error if the message was refused. It then had no effect."""
    ordinal: int = 0
    """For a start, the run that the call now waits for. For a watch, the open run whose `parent`
    is given. With 0, which workers before 0.6.0 always send, a cancelled wait goes on (CH-5)."""
    is_own: bool = False
    """For a start, whether this call has started that run."""
    outcome: Completed | None = None
    """For a start or a watch, the result of a run that has ended."""
    is_interim: bool = False
    """The message had no effect, and the sender must decide what follows it."""
    parent: OpRef | None = None
    """For a watch, and in the interim receipt of a `StopRun`, the call that has started the run."""
    is_unwanted: bool = False
    """For a result, that no operation waits for it. For a notice, that the parent has no room."""
    is_next: bool = False
    """For a debounced start, that the call waits for the chain after that of `ordinal`."""


ACCEPTED = Receipt()


def size_of(message: AnyMessage) -> int:
    """Return the size of the user data in a message."""
    if isinstance(message, StartChild):
        return len(message.call.input) + len(message.call.memo) + len(message.headers)
    if isinstance(message, ChildResult) and message.outcome is not None:
        return len(message.outcome.payload)
    if isinstance(message, ReopenChild):
        return len(message.memo)
    return len(message.payload) if isinstance(message, SendSignal) else 0
