"""The pause in which a restored directory starts, and the command that ends it (AR-8).

While an engine is paused, no turn runs and no timer fires, so no step starts either. Calls that
only read or append records still work.

The pause must reach every replica and survive restarts, checkpoints and copies. It is therefore
stored as the last ordinal of one reserved workflow ID: an odd ordinal means paused. A restore and a
resume each add one run of that ID, which ends and is deleted at once. Only its ordinal remains, as
for any deleted run, so it appears in no list.
"""

from contextlib import suppress

from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.engine.commands.delete import delete
from fusee.record.group import CLOSES, STARTS, encode_deletion, encode_group, encode_records
from fusee.record.kinds import Closed, Started, Status
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core

PAUSE_ID = " "
"""No user's run can have this ID, because blank IDs are refused."""
RESTORED = "restored"
"""The cause in the `Origin` of a restored directory."""
PAUSED_TEXT = (
    "this engine was restored from a backup or recovered, and is paused: no workflow code, step or"
    " timer runs until an operator runs `fusee backup resume`"
)


def means_paused(last_ordinal: int) -> bool:
    """Return whether this last ordinal of `PAUSE_ID` stands for a pause."""
    return last_ordinal % 2 == 1


def load_pause(core: Core) -> None:
    """Set `core.is_paused` from the committed state. Call it when a reign begins."""
    # A damaged store must not keep an engine from opening. The flag then keeps its value.
    with suppress(RunStoreDamaged):
        core.is_paused = means_paused(core.table.last_ordinal(PAUSE_ID))
    if core.is_paused:
        core.diagnose("restored-and-paused", PAUSED_TEXT)


def pause_groups(last_ordinal: int, at_us: int) -> list[bytes]:
    """Return the encoded groups that pause a directory which is not paused."""
    assert not means_paused(last_ordinal)
    return _groups(last_ordinal + 1, at_us)


def resume_groups(last_ordinal: int, at_us: int) -> list[bytes]:
    """Return the encoded groups that end a pause, for a server to append."""
    assert means_paused(last_ordinal)
    return _groups(last_ordinal + 1, at_us)


def _groups(ordinal: int, at_us: int) -> list[bytes]:
    started, closed = _records(at_us)
    return [
        encode_group(PAUSE_ID, ordinal, STARTS, encode_records([started])),
        encode_group(PAUSE_ID, ordinal, CLOSES, encode_records([closed])),
        encode_deletion(PAUSE_ID, ordinal),
    ]


def resume(core: Core) -> tuple[bool, Ticket]:
    """End the pause when the returned ticket commits. Also return whether there was a pause."""
    if not means_paused(core.table.last_ordinal(PAUSE_ID)):
        core.gate.when(core.log.appended, end_pause, core)
        return False, core.log.appended
    started, closed = _records(core.log.now_us())
    run = core.table.add(PAUSE_ID, started)
    core.table.close(run, Status.COMPLETED)
    ticket = core.append_together([(run, [started], STARTS), (run, [closed], CLOSES)])
    core.gate.when(ticket, core.compact, run)
    _, ticket = delete(core, PAUSE_ID, run.ordinal)
    core.gate.when(ticket, end_pause, core)
    return True, ticket


def end_pause(core: Core) -> None:
    """Run turns and timers again, because the resume is committed."""
    core.is_paused = False
    core.wake()


def _records(at_us: int) -> tuple[Started, Closed]:
    # The short retention removes the run if a crash loses its deletion.
    started = Started(
        "fusee.restore", "1", b"", bytes(16), at_us, retention_s=1, format_level=OLDEST_LEVEL
    )
    return started, Closed(Status.COMPLETED, at_us)
