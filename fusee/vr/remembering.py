"""What members remember of each other, so that none comes back as less than it was (L-5).

    acks, reports, starts ──> remembered ──Reminder, DoViewChange──> whom it is about
                                  │                                     │ falls short: it stops
                                  └── superblock, with each update      └─Introduction──> others

A directory that was set back to an older copy is sound in itself: only others can know better.
What they remember are lower bounds, each learned from the member itself, so whoever is sound
accounts for all of them at any time, in whatever order messages come. It judges itself, for it
alone knows what it cannot read (S-11, H-2); others only leave out a report that denies too much.

Source: Alagappan et al., Protocol-Aware Recovery (FAST '18), on promises that must not regress.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.base.format_levels import FormatLevel
from fusee.log.superblock import Remembered
from fusee.vr import announcements, backoff
from fusee.vr.messages import Introduction, Reminder
from fusee.vr.promises import save
from fusee.vr.ready import Ready
from fusee.vr.state import ReplicaStatus

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.vr.messages import DoViewChange
    from fusee.vr.state import ReplicaState


class SetBack(Exception):
    """This replica has said more than its directory knows of. It must not speak any more."""


# ---------------------------------------------------------------- what is remembered


def gather(state: ReplicaState) -> None:
    """Note how far each member has acknowledged the view that goes on (RM-1)."""
    if not state.is_normal:
        return
    for row in state.table.members:
        op = _acked_op(state, row.slot)
        if op and row.slot != state.slot:
            view, epoch = state.view, state.epoch
            _note(state, Remembered(row.incarnation, 0, b"", view, epoch, view, op))


def _acked_op(state: ReplicaState, slot: int) -> int:
    if state.is_primary:
        return state.durable.get(slot, 0)
    return state.acked[slot] if slot < len(state.acked) else 0


def _note(state: ReplicaState, new: Remembered) -> bool:
    """Remember the most of both; return whether the member has started again since."""
    known = state.remembered.get(new.incarnation) or Remembered(new.incarnation)
    is_later = new.boot > known.boot
    if is_later:
        known = replace(known, boot=new.boot, life=new.life)
    if new.view > known.view:
        known = replace(known, view=new.view)
    if (new.log_view, new.op) > (known.log_view, known.op):
        known = replace(known, epoch=new.epoch, log_view=new.log_view, op=new.op)
    state.remembered[new.incarnation] = known
    return is_later


def forget_others(state: ReplicaState) -> None:
    """Another table of members is in force: remember those that are in it."""
    state.acked = ()  # Its slots are those of the last table.
    members = {row.incarnation for row in state.table.members}
    state.remembered = {of: row for of, row in state.remembered.items() if of in members}
    state.faults = {of: fault for of, fault in state.faults.items() if of in members}
    state.announced = {of: said for of, said in state.announced.items() if of in members}


# ---------------------------------------------------------------- judging oneself


def hear(state: ReplicaState, rows: Iterable[Remembered]) -> None:
    """Take over what another member remembers. Raises `SetBack` if this one falls short of it."""
    members = {row.incarnation for row in state.table.members}
    for row in rows:
        if row.incarnation == state.incarnation:
            _judge(state, row)
        elif row.incarnation in members:
            _note(state, row)


def _judge(state: ReplicaState, said: Remembered) -> None:
    """RM-2: what was heard of this member before must be known to its directory."""
    if said.boot > state.boot or not _had_life(state, said):
        raise SetBack(
            f"start {said.boot} of another copy of it was heard, and this is start {state.boot}"
        )
    if said.view > state.view:
        raise SetBack(f"it went on to view {said.view}, and its directory knows of {state.view}")
    _judge_log(state, said.log_view, said.op)


def _had_life(state: ReplicaState, said: Remembered) -> bool:
    """Whether a start that was heard was one of this directory, if it still knows."""
    place = len(state.lives) - 1 - (state.boot - said.boot)
    return place < 0 or said.life in (b"", state.lives[place])


def _judge_log(state: ReplicaState, log_view: int, op: int) -> None:
    # What it cannot read, or is in doubt about, it does not deny.
    if (log_view, op) > (state.log_view, max(state.head_op, state.unknown_op_max)):
        raise SetBack(
            f"it acknowledged batch {op} in view {log_view}, and its directory ends with batch"
            f" {state.head_op} of view {state.log_view}"
        )


def hear_acked(state: ReplicaState, acked: tuple[int, ...]) -> None:
    """The primary says how far each member has acknowledged this view. Raises `SetBack`."""
    state.acked = acked
    if state.slot < len(acked):
        _judge_log(state, state.view, acked[state.slot])


def resign(state: ReplicaState, fault: SetBack) -> Ready:
    """Tell the others why, and be silent. Once the superblock knows it too, the replica ends."""
    state.status = ReplicaStatus.BARRED
    state.fault = (
        f"this directory is behind what its member has said: {fault}. It was set back to an older"
        " copy, or is one. Unless the replica runs elsewhere, start it on an empty directory, and"
        " run `fusee cluster replace`"
    )
    state.has_more_to_save = True
    message = _introduction(state, state.fault)
    ready = Ready(messages=[(slot, message) for slot in state.listeners], has_new_role=True)
    save(state, ready)
    return ready


# ---------------------------------------------------------------- telling others


def on_connected(state: ReplicaState, slot: int, ready: Ready) -> None:
    """Perhaps this is another process than before: what it acknowledges and reports counts again
    once it has accounted for what is remembered of it (RM-2)."""
    state.strangers.add(slot)
    remind(state, [slot], ready)


def remind(state: ReplicaState, slots: Iterable[int], ready: Ready) -> None:
    """Tell others what this replica remembers, of them and of everybody."""
    gather(state)
    rows = tuple(state.remembered.values())
    tells_head = state.table.format_level >= FormatLevel.PRIMARY_HEAD
    head_op = state.head_op if tells_head and state.is_normal and state.is_primary else -1
    message = Reminder(state.epoch, state.saved_view, rows, state.backoff.timeout_ns, head_op)
    ready.messages += [(slot, message) for slot in slots]


def on_reminder(state: ReplicaState, slot: int, message: Reminder, ready: Ready) -> None:
    """Somebody says what it remembers. Only who accounts for it introduces itself (RM-2).

    Otherwise an old copy, started beside its member, would depose it by being the later start.
    """
    hear(state, message.remembered)
    backoff.adopt(state, message.backoff_ns)
    _limit_doubt(state, message, ready)
    ready.messages.append((slot, _introduction(state, "")))


def _limit_doubt(state: ReplicaState, message: Reminder, ready: Ready) -> None:
    """No earlier process of this member has acknowledged more than the primary had ordered (H-12).

    A heartbeat names the head too, but may be older than the last ack. A Reminder is not: it is
    made for a connection to this process.
    """
    unknown, head_op = state.unknown, message.head_op
    if unknown is None or not 0 <= head_op < unknown.last_op:
        return
    if (message.epoch, message.view) != (state.epoch, state.log_view):
        return
    if head_op < unknown.op or head_op <= state.durable_op:
        state.unknown, state.unknown_op_max = None, 0
    else:
        state.unknown = replace(unknown, op_max=head_op if head_op > unknown.op else 0)
        state.unknown_op_max = head_op
    state.has_more_to_save = True
    save(state, ready)


def _introduction(state: ReplicaState, fault: str) -> Introduction:
    life = state.lives[-1] if state.lives else b""
    own = Remembered(state.incarnation, state.boot, life, state.saved_view)
    return Introduction(
        epoch=state.epoch,
        view=state.saved_view,
        own=own,
        fault=fault,
        readable_level=state.readable_level,
        silence_ns=state.timing.silence_ns,
    )


def on_introduction(state: ReplicaState, slot: int, message: Introduction, ready: Ready) -> None:
    """A member has accounted for what was remembered of it, or has ended for good."""
    own = message.own
    if not message.fault:
        state.strangers.discard(slot)
    if all(row.incarnation != own.incarnation for row in state.table.members):
        return
    if message.fault:
        state.faults[own.incarnation] = message.fault
        return
    state.faults.pop(own.incarnation, None)
    announcements.on_introduction(state, message)
    if _note(state, own):
        # Once a start, so that an older copy is known even if this replica starts again, too.
        state.has_more_to_save = True
        gather(state)
        save(state, ready)


# ---------------------------------------------------------------- choosing a log


def on_report(state: ReplicaState, slot: int, message: DoViewChange) -> None:
    """A member reports for a view: it has left those before, and says what it remembers."""
    hear(state, message.remembered)
    if slot != state.slot and slot < len(state.table.members):
        incarnation = state.table.members[slot].incarnation
        _note(state, Remembered(incarnation, view=message.view))


def believed(state: ReplicaState) -> dict[int, DoViewChange]:
    """Return the reports that deny nothing their members are known to have acknowledged (RM-3)."""
    denying: set[int] = set()
    for row in state.table.members:
        said, change = state.remembered.get(row.incarnation), state.changes.get(row.slot)
        if said is None or change is None or said.epoch != state.epoch:
            continue  # Log views of two epochs do not compare.
        known_op = max(change.head_op, change.unknown_op_max)
        if (change.log_view, known_op) < (said.log_view, said.op):
            denying.add(row.slot)
    return {slot: change for slot, change in state.changes.items() if slot not in denying}
