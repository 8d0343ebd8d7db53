"""The guide's step starts a run through its own engine, also while that engine opens."""

import asyncio
import threading

import fusee
from examples.manual.python import step_runs as recipe
from fusee.embed.loop_bridge import EngineThread


def new_engine(monkeypatch, directory):
    engine = fusee.Engine.open(directory, workflows=[recipe.scan, recipe.job], strict=True, drain=0)
    monkeypatch.setattr(recipe, "engine", engine)
    return engine


def test_a_recovered_step_uses_the_engine_before_the_with_block_begins(monkeypatch, tmp_path):
    """The first call starts the job and is cut off. The second one must not start it again."""
    enqueue, open_thread, calls = recipe.enqueue, EngineThread.open, threading.Semaphore(0)
    is_recovering = False

    @fusee.step(name="enqueue")
    async def watched(item: str) -> str:
        answer = await enqueue(item)
        calls.release()
        if not is_recovering:
            await asyncio.Event().wait()
        return answer

    def open_slowly(thread):
        open_thread(thread)
        assert calls.acquire(timeout=60)

    monkeypatch.setattr(recipe, "enqueue", watched)
    with new_engine(monkeypatch, tmp_path) as engine:
        engine.sync.start(recipe.scan, "acme/scan/1", "tea")
        assert calls.acquire(timeout=60)
        assert engine.sync.get(recipe.job, "job-tea").result() == "done with tea"

    is_recovering = True
    monkeypatch.setattr(EngineThread, "open", open_slowly)
    with new_engine(monkeypatch, tmp_path) as engine:
        assert engine.sync.get(recipe.scan, "acme/scan/1").result() == "enqueued by acme/scan/1"
        assert engine.sync.get(recipe.job, "job-tea").describe().ordinal == 1
