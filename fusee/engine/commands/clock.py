"""Record an operator's correction of group time, and load the corrections of a group (TM-4)."""

from contextlib import suppress

from fusee.base.clock_corrections import (
    CORRECTION_US_MIN,
    NO_CORRECTIONS,
    ClockCorrection,
    ClockCorrections,
)
from fusee.base.errors import ConfigError, RunStoreDamaged
from fusee.engine.runs.hidden_runs import read_corrections
from fusee.engine.runs.lookup import CommandRefusal
from fusee.engine.runs.run_table import CLOCK_ID
from fusee.record.kinds import ClockCorrected
lazy from fusee.engine.core import Core

CORRECTIONS_MAX = 1_000


def load_corrections(core: Core) -> None:
    """Adopt the committed corrections. Call it when a reign begins, before it reads the time."""
    # A damaged store must not keep an engine from opening. The status then reports the lead.
    with suppress(RunStoreDamaged):
        core.adopt_corrections(read_corrections(core.table))
    core.corrections_reign = core.log.reign


def correct_clock(core: Core, last_expiry_us: int) -> int:
    """Record by how much group time is ahead of the clocks, and return the part that is new.

    The correction takes effect when it is committed. A repetition finds nothing to correct.
    """
    record = core.hidden.latest(CLOCK_ID, ClockCorrected)
    before = NO_CORRECTIONS if record is None else record.corrections
    now_us = core.log.now_us()
    offset_us = core.corrections.offset_us + core.log.ahead_us()
    if offset_us - before.offset_us < CORRECTION_US_MIN:
        return 0
    if len(before.entries) >= CORRECTIONS_MAX:
        text = f"the time of this group was corrected {CORRECTIONS_MAX:,} times, which is the limit"
        raise CommandRefusal(ConfigError(text), core.log.appended)
    after = ClockCorrections((*before.entries, ClockCorrection(now_us, offset_us, last_expiry_us)))
    ticket = core.hidden.replace(CLOCK_ID, ClockCorrected(now_us, after))
    core.gate.when(ticket, core.adopt_corrections, after)
    return offset_us - before.offset_us
