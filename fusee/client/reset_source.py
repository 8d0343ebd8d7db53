"""Decode and plan a long journal in time slices, before a reset or a retry uses it (BG-7)."""

from collections.abc import Callable
from itertools import chain

from fusee.engine.commands.query import view_of
from fusee.engine.commands.reset_plan import Choice, Source
from fusee.engine.runs.run_index import IndexMiss
from fusee.engine.turns.long_replay import decoder_if_long
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.reset_types import Reapply
lazy from fusee.engine.runs.run_state import FinishedRun, RunState
lazy from fusee.journal.pieces import Scan

_ENDED = sentinel("_ENDED")


async def prepare_source(
    local: LocalDispatcher,
    workflow_id: str,
    run: RunState | FinishedRun | None,
    to: int | str | None = None,
    reapply: Reapply = "all",
    fork_ordinal: int = 0,
) -> Source | None:
    """Return the journal of `run` with a plan for a request to an ID. No `to` means a retry.

    Returns None if the journal is short or cannot be read. The command reports any error itself.
    """
    if run is None:
        return None
    copy = view_of(local.core, run)  # The run may get more records meanwhile.
    decoder = decoder_if_long(local.core, copy)
    if decoder is None:
        return None
    source: Source | None = None

    def scan() -> Scan[None]:
        nonlocal source
        while decoder.advance():
            yield
        if (history := decoder.current()) is not None:
            source = Source(copy, list(chain.from_iterable(decoder.turns)), history)
            yield
            positions = [None] if to is None else source.positions_of(to)
            if len(positions) == 1:
                yield from source.prepare(Choice(positions[0], reapply, fork_ordinal))

    pieces = scan()
    await local.in_slices(workflow_id, lambda: next(pieces, _ENDED) is None)
    return source


async def call_prepared[**P, T](
    local: LocalDispatcher, command: Callable[P, T], *args: P.args, **kwargs: P.kwargs
) -> T:
    """Call a command, and call it again after each look-up that a worker has missed.

    The worker would otherwise repeat the whole request, and its look-ups might expire each time.
    """
    while True:
        try:
            return await local.call_or_refuse(command, *args, **kwargs)
        except IndexMiss as raised:
            miss = raised.with_traceback(None)
        await local.wait_for_index(miss)
        local.check_owned(miss.workflow_id)
