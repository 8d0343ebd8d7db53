"""Keeps a replay out of the SDK's traces.

Workflow code creates its traces and spans again on every replay. They get the same IDs each time,
so that later spans join the same trace. The SDK's processors see only what happens live.

A span that is open during a restart shows the restart as its beginning.
"""

# pyright: reportPrivateUsage=false

import asyncio
import hashlib
from collections.abc import Callable, Iterator
from itertools import count
from typing import Any
from weakref import WeakKeyDictionary

from agents.tracing import get_trace_provider
from agents.tracing.provider import DefaultTraceProvider

import fusee

_NUMBERS: WeakKeyDictionary[object, Iterator[int]] = WeakKeyDictionary()
"""The counter of IDs for each run in memory, by its event loop."""


def filter_replays() -> bool:
    """Adapt the SDK's trace provider, once. Returns False if it is not the SDK's own."""
    provider: Any = get_trace_provider()
    if not isinstance(provider, DefaultTraceProvider):
        return False
    if "gen_span_id" not in vars(provider):
        vars(provider).update(
            gen_trace_id=_repeatable(provider.gen_trace_id, "trace_", 32),
            gen_span_id=_repeatable(provider.gen_span_id, "span_", 24),
        )
        _filter(provider._multi_processor)
    return True


def _repeatable(generate: Callable[[], str], prefix: str, digits: int) -> Callable[[], str]:
    def generate_id() -> str:
        if (ctx := fusee.current_context()) is None:
            return generate()
        loop = asyncio.get_running_loop()
        number = next(_NUMBERS.setdefault(loop, count()))
        # The loop's time is recorded. It separates runs of the same ID in different engines.
        identity = repr((ctx.info.id, ctx.info.ordinal, loop.time(), number))
        return prefix + hashlib.sha256(identity.encode()).hexdigest()[:digits]

    return generate_id


def _filter(processor: Any) -> None:
    start_span, end_span = processor.on_span_start, processor.on_span_end
    replayed: set[int] = set()

    def on_span_start(span: Any) -> None:
        if _is_replaying():
            replayed.add(id(span))
        else:
            start_span(span)

    def on_span_end(span: Any) -> None:
        began_in_replay = id(span) in replayed
        replayed.discard(id(span))
        if not _is_replaying():
            if began_in_replay:  # A processor expects the start of each span that ends.
                start_span(span)
            end_span(span)

    def live(notify: Callable[[Any], None]) -> Callable[[Any], None]:
        return lambda trace: None if _is_replaying() else notify(trace)

    processor.on_span_start, processor.on_span_end = on_span_start, on_span_end
    processor.on_trace_start = live(processor.on_trace_start)
    processor.on_trace_end = live(processor.on_trace_end)


def _is_replaying() -> bool:
    ctx = fusee.current_context()
    return ctx is not None and ctx.is_replaying
