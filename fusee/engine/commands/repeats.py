"""Compare a repeated start, signal or update with the one that its run has recorded."""

from contextlib import suppress
from itertools import islice

import msgspec

from fusee.engine.commands.reuse import SEARCHED_RECORDS_MAX
from fusee.engine.runs.run_state import FinishedRun, RunState, oldest_records
from fusee.record.kinds import BuildChanged
from fusee.values.codec.difference import Difference, difference_of
lazy from fusee.engine.core import Core


def difference_in(
    core: Core,
    run: RunState | FinishedRun,
    recorded: bytes,
    given: bytes,
    *,
    has_arguments: bool = False,
) -> Difference:
    """Return how two inputs differ. After a deploy, any further field may be a new default."""
    rules = run.facts().rules
    found = difference_of(recorded, given, rules, has_arguments=has_arguments)
    if found is Difference.OTHER and _began_under_another_build(core, run):
        return difference_of(recorded, given, rules, spans_deploy=True)
    return found


def _began_under_another_build(core: Core, run: RunState | FinishedRun) -> bool:
    with suppress(msgspec.MsgspecError, UnicodeDecodeError):
        for record in islice(oldest_records(run), SEARCHED_RECORDS_MAX):
            if isinstance(record, BuildChanged):
                return record.build != core.build
    return False
