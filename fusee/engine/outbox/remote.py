"""The outboxes of a worker: decide which messages may leave, and record their receipts (SV-10).

    outbox ──post──> channel ──prepare──> the receiver's owner ──receipts──> finish

A channel holds the messages from one ID to another, in order. It has at most one call in flight,
and different channels do not wait for each other (OB-9). Channels are only a cache of the journals:
whoever gains the sender's shard builds them again.

This module does no I/O. `fusee.worker.message_sender` makes the calls.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, field
from itertools import takewhile

from fusee.base.checksum import shard_of
from fusee.base.limits import CHANNELS_PER_SHARD_MAX, MESSAGE_CALL_BYTES, MESSAGES_PER_CALL_MAX
from fusee.engine.encryption.policy import check_readable
from fusee.engine.outbox.closing import close_policy_for, result_for
from fusee.engine.outbox.messages import AnyMessage, Receipt, ReopenChild, WatchChild, size_of
from fusee.engine.outbox.reopening import note_notified, notice_of
from fusee.engine.outbox.requests import (
    admit,
    message_for,
    take_receipt,
    take_watch_receipt,
    watch_of,
)
from fusee.record.kinds import ChildLink, ChildScheduled, MessageScheduled, OpKind, OpRef, Status
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.journal.links import Links

type Cause = ChildScheduled | MessageScheduled | WatchChild | ReopenChild | OpRef | ChildLink


@dataclass(slots=True, eq=False)
class _Entry:
    """The cause of a message in a channel. The message itself is built when it is its turn."""

    run: RunState
    links: Links
    cause: Cause
    is_repeat: bool
    interim: Receipt | None = None


@dataclass(slots=True, eq=False)
class Channel:
    """The unacknowledged messages from the runs of one ID to another ID."""

    sender: str
    sender_shard: int
    receiver: str
    receiver_shard: int
    lane: int | str
    """The receiver's shard, or while the channel is set aside, the name of its fleet (FL-7)."""
    entries: deque[_Entry] = field(default_factory=deque[_Entry])
    in_call: list[_Entry] = field(default_factory=list[_Entry])
    is_active: bool = False
    unavailable_fleet: str = ""
    """The receiver's fleet, if that could not take the last call."""

    @property
    def is_repeat(self) -> bool:
        """Whether a message of the current call may have been delivered before."""
        return any(entry.is_repeat for entry in self.in_call)


class RemoteOutbox:
    """The channels of one worker. Not thread-safe: use it on the core's thread."""

    def __init__(
        self, core: Core, activate: Callable[[Channel], object], is_inheriting: Callable[[], bool]
    ) -> None:
        """Take all messages of `core` from now on.

        `activate` must arrange that `prepare` and then `finish` are called later.
        """
        core.remote = self
        self._core = core
        self._activate = activate
        self.is_inheriting = is_inheriting
        """Returns whether the active runs of a new shard are still being loaded."""
        self.channels: dict[tuple[str, str], Channel] = {}
        self._active: Counter[int | str] = Counter()
        self._queued: defaultdict[int | str, deque[Channel]] = defaultdict(deque)
        """By lane, the channels that wait until fewer are active. A shard without an owner, or a
        fleet without workers, therefore delays only its own messages."""
        self.awaited: dict[tuple[str, int], list[Callable[[None], object]]] = {}
        """The callbacks that wait until the outbox of a closed run is empty, or until an open run
        has notified its parent."""

    # ------------------------------------------------------------ posting

    def post_requests(self, run: RunState, links: Links) -> None:
        """Take the messages of an open run that are not in a channel yet."""
        if links.must_notify:
            if not links.is_notice_posted:
                links.is_notice_posted, notice = True, notice_of(run)
                self._post(notice.sender.workflow_id, _Entry(run, links, notice, False))
            return
        while links.unchecked:
            key = links.unchecked.pop()
            if (link := links.children.get(key)) is not None:
                self._post(link.workflow_id, _Entry(run, links, watch_of(run, link), False))
        newest_first = reversed(links.unsent.values())
        calls = list(takewhile(lambda call: call.position > links.posted_to, newest_first))
        for call in reversed(calls):
            check_readable(run, [call])
            links.posted_to = call.position
            if admit(self._core, run, call):
                if isinstance(call, ChildScheduled):
                    links.reserve(call)
                self._post(call.target, _Entry(run, links, call, call.position <= links.loaded_to))

    def post_closing(self, run: RunState, links: Links) -> None:
        """Take the messages of a closed run that are not in a channel yet."""
        assert links.closing is not None, "the run's receivers are known"
        for receiver in links.closing:
            self._post(receiver.workflow_id, _Entry(run, links, receiver, run.started is None))

    def _post(self, receiver: str, entry: _Entry) -> None:
        run = entry.run
        entry.links.posted_count += 1
        channel = self.channels.get((run.workflow_id, receiver))
        if channel is not None:
            channel.entries.append(entry)
            return
        shard = shard_of(receiver, self._core.table.shard_count)
        channel = Channel(run.workflow_id, run.shard, receiver, shard, shard, deque([entry]))
        self.channels[run.workflow_id, receiver] = channel
        self._queued[shard].append(channel)
        self._activate_queued(shard)

    def _activate_queued(self, lane: int | str) -> None:
        queued = self._queued[lane]
        while queued and self._active[lane] < CHANNELS_PER_SHARD_MAX:
            channel = queued.popleft()
            channel.is_active = True
            self._active[lane] += 1
            self._activate(channel)

    def drop(self, shards: Container[int]) -> None:
        """Forget the messages from these shards. Their calls must have been cancelled."""
        for key, channel in list(self.channels.items()):
            if channel.sender_shard in shards:
                del self.channels[key]
                self._active[channel.lane] -= channel.is_active
        for run_key in list(self.awaited):
            if shard_of(run_key[0], self._core.table.shard_count) in shards:
                del self.awaited[run_key]
        for shard, queued in self._queued.items():
            self._queued[shard] = deque(one for one in queued if one.sender_shard not in shards)
            self._activate_queued(shard)

    # ------------------------------------------------------------ one call

    def prepare(self, channel: Channel) -> list[AnyMessage]:
        """Return the messages of an active channel's next call. There may be none.

        They may leave once everything that was appended so far is committed. If this raises, it
        may be called again.
        """
        messages: list[AnyMessage] = []
        entries, size_bytes = channel.entries, 0
        channel.in_call.clear()
        while entries and len(messages) < MESSAGES_PER_CALL_MAX:
            entry = entries[0]
            if messages and not (_is_signal(channel.in_call[0]) and _is_signal(entry)):
                break  # Any other message may depend on the receipt of the one before it.
            if messages and size_bytes + _input_size(entry) > MESSAGE_CALL_BYTES:
                break
            try:
                message = self._message_for(entry) if self._is_wanted(entry) else None
            except Exception:
                if messages:
                    break  # The next call begins with this entry, and raises again.
                raise
            entries.popleft()
            if message is None:
                self._remove(entry)
            else:
                messages.append(message)
                channel.in_call.append(entry)
                size_bytes += size_of(message)
        return messages

    def finish(self, channel: Channel, receipts: Sequence[Receipt] | None) -> None:
        """End a channel's call with the receipts of its first messages, or None if it was lost.

        If its receiver's fleet could not take the call, the channel is set aside.
        """
        sent, channel.in_call = channel.in_call, []
        left: list[_Entry] = []
        for entry, receipt in zip(sent, receipts or (), strict=False):
            if receipt.is_interim:
                entry.interim = receipt
                left.append(entry)
                continue
            if self._is_wanted(entry):
                self._take(entry, receipt)
            self._remove(entry)
        for entry in sent[len(receipts or ()) :]:
            entry.is_repeat = True
            left.append(entry)
        channel.entries.extendleft(reversed(left))
        channel.is_active = False
        lane, channel.lane = channel.lane, channel.unavailable_fleet or channel.receiver_shard
        self._active[lane] -= 1
        if channel.entries:
            self._queued[channel.lane].append(channel)
        else:
            del self.channels[channel.sender, channel.receiver]
        if receipts and lane != channel.lane:
            self._take_back(lane)
        self._activate_queued(lane)
        if lane != channel.lane:
            self._activate_queued(channel.lane)

    def _take_back(self, fleet: int | str) -> None:
        """Return the channels that were set aside to their shards, because their fleet answers."""
        for channel in self._queued.pop(fleet, ()):
            channel.lane = channel.receiver_shard
            self._queued[channel.lane].append(channel)
            self._activate_queued(channel.lane)

    def _is_wanted(self, entry: _Entry) -> bool:
        """Return whether a message still needs a receipt. A closed run drops its calls (OB-3)."""
        run, cause = entry.run, entry.cause
        if not self._is_current(entry):
            return False
        if isinstance(cause, OpRef | ChildLink):
            return True
        if isinstance(cause, ReopenChild):
            return run.is_open
        if isinstance(cause, WatchChild):
            key = cause.sender.ordinal, cause.sender.position
            return run.is_open and key in entry.links.children
        return run.is_open and cause.position in entry.links.unsent

    def _is_current(self, entry: _Entry) -> bool:
        """Return whether this worker may still append to the sender's journal."""
        core, run = self._core, entry.run
        if core.draining or run.links is not entry.links or not core.owns(run.workflow_id):
            return False
        if run.is_open:
            return core.table.remembered(run.workflow_id) is run
        return core.table.sending.get((run.workflow_id, run.ordinal)) is run

    def _message_for(self, entry: _Entry) -> AnyMessage | None:
        core, run, cause = self._core, entry.run, entry.cause
        if isinstance(cause, WatchChild | ReopenChild):
            return cause
        if isinstance(cause, OpRef):
            return result_for(core, run, cause, is_waiting=entry.interim is not None)
        if isinstance(cause, ChildLink):
            return close_policy_for(core, run, cause)
        return message_for(core, run, cause, entry.interim)

    def _take(self, entry: _Entry, receipt: Receipt) -> None:
        core, run, cause = self._core, entry.run, entry.cause
        if isinstance(cause, ChildScheduled | MessageScheduled):
            take_receipt(core, run, cause, receipt)
        elif isinstance(cause, WatchChild):
            take_watch_receipt(core, run, (cause.sender.ordinal, cause.sender.position), receipt)
        elif isinstance(cause, ReopenChild):
            note_notified(core, run, has_room=not receipt.is_unwanted)
        elif receipt.is_unwanted and not entry.is_repeat and _is_unobserved(run, entry.links):
            how = "failed after its parent had ended"
            core.gate.when(run.last_ticket, core.on_unobserved_failure, (run.key, how))

    def _remove(self, entry: _Entry) -> None:
        """Count a message as done. After the last, the run may close, or its outbox may end."""
        links = entry.links
        links.posted_count -= 1
        if self._is_current(entry):
            self._core.wake()
            if not links.posted_count:
                links.is_due = True
                self._core.queue(entry.run)


def _is_signal(entry: _Entry) -> bool:
    return isinstance(entry.cause, MessageScheduled) and entry.cause.op == OpKind.SEND


def _input_size(entry: _Entry) -> int:
    assert isinstance(entry.cause, MessageScheduled)
    return len(entry.cause.input)


def _is_unobserved(run: RunState, links: Links) -> bool:
    return run.closed_status is Status.FAILED and not links.waiters
