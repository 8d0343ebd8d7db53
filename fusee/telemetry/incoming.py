"""Continue the trace that the headers of an HTTP request name.

A process with a provider makes that trace current, so that the span of the call becomes part of it.
A process without one, such as a server whose workers export, passes the W3C headers on to the run.
"""

import re
import sys
from collections.abc import Generator, Iterable
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress

from fusee.base.limits import TRACE_CONTEXT_BYTES_MAX
from fusee.base.logging import logger

type RawHeaders = Iterable[tuple[bytes, bytes]]

_TRACEPARENT = re.compile(
    r"(?P<version>(?!ff)[0-9a-f]{2})"
    r"(?P<fields>-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(?P<more>-.*)?"
)
_W3C_HEADERS = frozenset((b"traceparent", b"tracestate", b"baggage"))


def trace_context_of(headers: RawHeaders) -> dict[str, str]:
    """Return the W3C trace context of a request, or nothing if it has no valid `traceparent`."""
    given = _joined([one for one in headers if one[0] in _W3C_HEADERS])
    found = _TRACEPARENT.fullmatch(given.get("traceparent", ""))
    if found is None or (found["version"] == "00" and found["more"]):
        return {}
    # A step worker may send these again, and HTTP clients refuse other characters.
    context = {name: text for name, text in given.items() if text.isascii() and text.isprintable()}
    return bounded(context | {"traceparent": "00" + found["fields"]})


def bounded(context: dict[str, str]) -> dict[str, str]:
    """Return a trace context, or only its `traceparent` if it is too large to store."""
    if sum(len(name) + len(text) for name, text in context.items()) > TRACE_CONTEXT_BYTES_MAX:
        _warn_of_size()
        return {name: context[name] for name in ("traceparent",) if name in context}
    return context


def _warn_of_size() -> None:
    logger("fusee").diagnose(
        "large-trace-context",
        "a trace context has more than %d bytes, so only its traceparent is passed on. Send less"
        " baggage. This process logs no further cases",
        TRACE_CONTEXT_BYTES_MAX,
    )


def continuing_trace(headers: RawHeaders) -> AbstractContextManager[None]:
    """Make the trace of a request current, as the configured propagators read it.

    If a span is current already, the application's middleware has decided which trace the request
    belongs to, and that span stays current.
    """
    # An engine that reports to a provider has imported this module when it opened.
    return _continuing(headers) if "opentelemetry.propagate" in sys.modules else nullcontext()


@contextmanager
def _continuing(headers: RawHeaders) -> Generator[None]:
    from opentelemetry import context, propagate, trace

    with ExitStack() as stack:
        if not trace.get_current_span().get_span_context().is_valid:
            with suppress(Exception):  # Some propagators raise for a malformed header.
                caller = propagate.extract(_joined(headers), context.get_current())
                stack.callback(context.detach, context.attach(caller))
        yield


def _joined(headers: RawHeaders) -> dict[str, str]:
    """Return headers by name. HTTP lets a sender split a list over several lines."""
    joined: dict[str, str] = {}
    for raw_name, raw_text in headers:
        name, text = raw_name.decode("latin-1"), raw_text.decode("latin-1").strip()
        joined[name] = f"{joined[name]},{text}" if name in joined else text
    return joined
