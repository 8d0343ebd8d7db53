"""Read the arguments of a call on a step worker, whose build may differ from the caller's."""

import inspect
from functools import partial
from typing import Any

import msgspec

from fusee.api.plain_values import read_or_untag
from fusee.base.declined import StepDeclined
from fusee.base.errors import DecodeError, EncodeError
from fusee.values.codec.exact import plain_payload
from fusee.values.codec.js_tags import for_python
from fusee.values.failure.recorded import text_of
lazy from fusee.api.step_documents import StepCall
lazy from fusee.sdk.step import StepSpec


def decode_arguments(call: StepCall, spec: StepSpec) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return the arguments of a call. The input of a `remote_step` is the first argument.

    Raises `StepDeclined` if they do not fit this build's function (RP-21).
    """
    try:
        return _decode(call, spec)
    except Exception as error:
        raise StepDeclined(text_of(error)) from error


def _decode(call: StepCall, spec: StepSpec) -> tuple[tuple[Any, ...], dict[str, Any]]:
    if call.arguments:
        sent = bytes(call.arguments)
    else:
        first = next(iter(inspect.signature(spec.fn).parameters), None)
        sent = msgspec.json.encode({first: call.input} if first else {})
    if call.hosted:
        sent = for_python(sent)
    spec.signature.check_names(sent)
    read = partial(spec.signature.decode_step_call, layout={}, is_input=True)
    args, kwargs = read_or_untag(read, sent)
    try:
        kept = spec.signature.encode_call(args, kwargs)  # It raises if an argument is missing.
    except EncodeError:
        return args, kwargs
    # Only a caller in Python has the same classes. Any other may send more than the step needs.
    if kept != sent and call.arguments and not call.hosted:
        _check_fields(sent, kept)
    return args, kwargs


def _check_fields(sent: bytes, kept: bytes) -> None:
    """Raise `DecodeError` if this build's classes have dropped a field of an argument."""
    given, read = (msgspec.json.decode(plain_payload(one or b"{}")) for one in (sent, kept))
    for name in sorted(given.keys() & read.keys()):
        if path := _dropped(given[name], read[name]):
            raise DecodeError(f"the class of {name!r} has no field {name}{path:.200}")


def _dropped(sent: Any, kept: Any) -> str:
    """Return the path of a key that only the first JSON value has, or else ""."""
    kind: Any = type(sent)  # pyright: ignore[reportUnknownVariableType]
    if kind is not type(kept):
        return ""
    if kind is list:
        items = zip(sent, kept, strict=False)
        return next((f"[]{path}" for pair in items if (path := _dropped(*pair))), "")
    if kind is dict:
        for key, item in sent.items():
            if key not in kept:
                return f".{key}"
            if path := _dropped(item, kept[key]):
                return f".{key}{path}"
    return ""
