"""Calls the step of a model request, with a digest as its input if the request is too large.

The step then takes the request from the workflow's memory, where a replay has built it again. A
tool never gets this, because its idempotency key must keep one input.

A program may catch `PayloadTooLarge`, and a refused call leaves no record. So the journal must say
which requests were made with `long_chats`: a patch marker precedes each of them, whatever its size.
A replay follows the markers, and not the option's present value.

This module is private, and imports no framework.
"""

import asyncio
import hashlib
import json
from collections.abc import Callable
from typing import Any, cast
from weakref import WeakKeyDictionary

from pydantic_core import to_jsonable_python

import fusee

_DIGEST = "request_sha256"
_PATCH = "fusee.long-chats"
_REFUSALS_MAX = 16
"""The count of refusals wraps here, because a run may use only 1,000 patch IDs."""
_REFUSALS = WeakKeyDictionary[asyncio.AbstractEventLoop, int]()
"""By the event loop of a workflow run: how many requests were refused since the last step."""


def call_request[T](
    ctx: fusee.Context,
    call_whole: Callable[[], T],
    call_with_digest: Callable[[], T],
    *,
    long_chats: bool,
) -> T:
    """Return the step that one of two functions has called, or raise `PayloadTooLarge`."""
    loop = asyncio.get_running_loop()
    # A refused request takes no position. Without the count, it would find the marker of the next
    # request, such as that of a fallback agent with the option.
    refusals = _REFUSALS.pop(loop, 0)
    patch = f"{_PATCH}.{refusals}" if refusals else _PATCH
    is_marked = long_chats and ctx.patched(patch)
    try:
        try:
            return call_whole()
        except fusee.PayloadTooLarge:
            if not (is_marked if long_chats else _was_marked(ctx, patch)):
                raise
        return call_with_digest()
    except fusee.PayloadTooLarge:
        _REFUSALS[loop] = (refusals + 1) % _REFUSALS_MAX
        raise


def may_name_option(error: fusee.PayloadTooLarge) -> bool:
    """Return whether the error of a request may advise `long_chats`, whatever the option's value.

    A run below format level 8 may have passed the earlier text to a step, so its replay must get
    that text. The engine's own error has a link only from that level on.
    """
    return "docs/integrate/recipes.md" in str(error)


def _was_marked(ctx: fusee.Context, patch: str) -> bool:
    """Return whether the journal has a patch's marker here, without recording that marker."""
    # At the end of the journal, every patch applies. Another patch shows whether this is the end.
    return ctx.is_replaying and not ctx.patched(f"{patch}.off") and ctx.patched(patch)


def digest_of(request: object) -> dict[str, str]:
    """Return the input that stands for a request.

    The engine compares inputs to find calls that have changed places (J-13). It ignores the order
    of keys and of sets, so the digest does too.
    """
    return {_DIGEST: hashlib.sha256(_sorted_json(request).encode()).hexdigest()}


def is_digest(input: object) -> bool:
    """Return whether `digest_of` has made an input."""
    return isinstance(input, dict) and _DIGEST in input


def _sorted_json(value: Any) -> str:
    try:
        return json.dumps(value, sort_keys=True, default=_to_data)
    except TypeError:  # A dict in it has keys that JSON lacks, or that cannot be compared.
        if isinstance(value, dict):
            return json.dumps(sorted(map(_sorted_json, cast("dict[Any, Any]", value).items())))
        return json.dumps([_sorted_json(item) for item in value])


def _to_data(value: object) -> Any:
    if isinstance(value, set | frozenset):
        return sorted(map(_sorted_json, cast("set[object]", value)))
    return to_jsonable_python(value, bytes_mode="base64", fallback=lambda _: None)
