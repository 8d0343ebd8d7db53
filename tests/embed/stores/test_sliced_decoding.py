"""No callback of the loop decodes or lists much of a long journal (BG-4, BG-5)."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from fusee import Completion, Context, Engine, Update, workflow
from fusee.api.requests import JournalPageRequest
from fusee.engine.encryption.policy import without_data
from fusee.engine.reports import journal_entries
from fusee.engine.runs.run_state import records_of
from fusee.engine.turns.long_replay import decoder_if_long
from fusee.record.encryption import turns
from tests.embed.stores.test_long_journals import reads_a_journal, statements_of
from tests.support.aio import in_loop, until
from tests.support.virtual_time import run_in_virtual_time

STEPS = 150
double = Update[int, int]("double")
tokens: list[str] = []


async def fetch() -> str:
    return "secret" * 400


async def ask(completion: Completion[str]) -> None:
    tokens.append(completion.token)


@workflow
async def child(ctx: Context) -> None:
    pass


@workflow
async def long(ctx: Context, steps: int) -> str:
    ctx.on_update(double)(lambda number: 2 * number)
    await ctx.child(child, "child")
    for _ in range(steps):
        await ctx.step(fetch)
    return await ctx.await_completion("answer", str, ask)


def count_by_callback(monkeypatch):
    """Return a counter that gets the decoded turns and the made entries of each callback."""
    counts, handles, run = Counter(), [None], asyncio.Handle._run

    def counting(function, weight):
        def counted(*args):
            result = function(*args)
            counts[len(handles)] += weight(result)
            return result

        return counted

    monkeypatch.setattr(asyncio.Handle, "_run", lambda handle: handles.append(run(handle)))
    monkeypatch.setattr(turns, "decode_journal", counting(turns.decode_journal, len))
    monkeypatch.setattr(turns, "decode_records", counting(turns.decode_records, bool))
    monkeypatch.setattr(journal_entries, "_entry", counting(journal_entries._entry, bool))
    return counts


CALLS = {
    "update": lambda engine, run: run.update(double, 2),
    "terminate": lambda engine, run: run.terminate(),
    "journal": lambda engine, run: run.journal(),
    "signal_with_start": lambda engine, run: engine.options(
        on_conflict="use_existing"
    ).signal_with_start(long, "long", "go", 1, STEPS),
    "page": lambda engine, run: engine.runtime.client.call(JournalPageRequest("long", None, 1, 9)),
    "complete": lambda engine, run: engine.complete(tokens[-1], "yes"),
}


@pytest.mark.parametrize("call", CALLS)
def test_a_call_to_a_parked_run_decodes_it_in_slices(tmp_path, monkeypatch, call):
    monkeypatch.setattr("fusee.engine.turns.journal_decoder.PIECE_TURNS_MAX", 1)
    monkeypatch.setattr("fusee.engine.reports.journal_reader.INDEXED_TURNS_AT_ONCE", 10)

    async def check(engine):
        run = await engine.start(long, "long", STEPS)
        await asyncio.sleep(600)
        assert engine.runtime.core.table.remembered("long") is None
        statements, counts = statements_of(engine), count_by_callback(monkeypatch)

        await CALLS[call](engine, run)
        await asyncio.sleep(1)

        assert max(counts.values()) < STEPS
        assert call == "complete" or not reads_a_journal(statements)

    run_in_virtual_time(check, tmp_path, long, child)


def test_a_journal_in_slices_equals_the_whole_one_and_its_error_fails_only_the_call(
    tmp_path, monkeypatch
):
    async def check(engine):
        run = await engine.start(long, "long", 100)
        await asyncio.sleep(60)
        assert await run.journal() == journal_entries.journal(
            engine.runtime.core.table.latest("long")
        )

        monkeypatch.setattr(journal_entries, "text_of", lambda payload: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            await run.journal()

        assert await run.update(double, 2) == 4

    run_in_virtual_time(check, tmp_path, long, child)


@in_loop
async def test_a_half_decoded_run_has_all_records_and_hides_them_from_a_keyless_caller(tmp_path):
    async with Engine.open(tmp_path, workflows=[long, child], key=[bytes(range(32))]) as engine:
        tokens.clear()
        await engine.start(long, "long", 100)
        await until(lambda: tokens)
        core = engine.runtime.core
        run = core.table.latest("long")
        records = records_of(run)

        run.decoder = decoder_if_long(core, run)
        assert run.decoder.advance()

        assert records_of(run) == records
        assert "secretsecret" in repr(records)
        assert "secretsecret" not in repr(records_of(without_data(run)))
