"""The `exact` tag, which stores details that a value's plain JSON does not hold.

    {"$fusee": ["exact", "2027-03-27T09:00:00+01:00", {"zone": "Europe/Berlin"}]}

The second item is the plain form: what format levels 1 and 2 write for the same value. The third
holds the details. A reader that has no use for them reads the plain form, and so do operators.
Only values that need details get the tag, and only from format level 3 on.
"""

from collections.abc import Callable
from typing import Any, cast

import msgspec

from fusee.base.run_rules import FIRST_LEVELS, WRITER, RunRules, call_at_level
from fusee.record.encryption.turns import Unreadable
from fusee.values.codec.plan import PlanError

KEY = "$fusee"
MARK = b'"$fusee"'
"""Every payload that holds a tag of any kind contains these bytes."""
EXACT_MARK = b'{"$fusee":["exact",'
"""Every payload that holds an `exact` tag contains these bytes."""
WHOLE = "whole"
"""The detail of an instance with a hook whose record holds all of its state."""
WHOLE_MARK = b'"whole":true}]}'
"""Every payload that holds that detail contains these bytes, because it is written last."""
MEMBER, MEMBERS, NAMES = LAYOUT_KEYS = "member", "members", "names"
"""The details that name what the JSON has only as a number or a position (see `layouts`)."""
FROZEN, SENTINEL = "frozen", "sentinel"
"""The details of a `frozendict` without annotation, and of a `sentinel`."""
FROZEN_MARK = b'"frozen":true}]}'
SMALL_PATCH_BYTES = 1024
"""Up to this size, the patch of a model replaces a container instead of correcting its items."""
_DOLLAR = ord("$")

Details = dict[str, Any]
parse_with_digits = msgspec.json.Decoder(float_hook=msgspec.Raw).decode
"""Parses JSON, but leaves each number that is no integer as the `Raw` of its digits."""


def may_have_tag(payload: bytes) -> bool:
    """Return whether a payload contains `MARK`. The search for one byte is much faster."""
    return _DOLLAR in payload and MARK in payload


def escaped(value: Any, keys: tuple[str, ...] = (KEY,)) -> Any:
    """Wrap each object of parsed JSON that looks like a tag, as the codec does for a value."""
    if isinstance(value, list | tuple):
        return [escaped(item, keys) for item in cast("list[Any]", value)]
    if not isinstance(value, dict):
        return value
    members = {key: escaped(item, keys) for key, item in cast("dict[str, Any]", value).items()}
    return members if members.keys().isdisjoint(keys) else {KEY: ("dict", members)}


def require_ordinary_values(refusal: str) -> None:
    """Raise `PlanError` below format level 7, where a run may have caught this refusal."""
    if not WRITER.rules.stores_ordinary_values:
        raise PlanError(refusal)


def without_ordinary_values[T](function: Callable[..., T], *args: Any) -> T:
    """Call a writer as below level 7, because the code can recreate what that refuses."""
    level = min(WRITER.rules.level, FIRST_LEVELS["stores_exact_values"])
    return call_at_level(level, function, *args)


def with_details(plain: Any, details: Details) -> Any:
    """Return the tag for a lowered value and its details. Raises `PlanError` below level 3."""
    if not WRITER.rules.stores_exact_values:
        raise PlanError(
            "this value needs format level 3. A run that started below that level cannot store it"
            " until it continues as new, and a group cannot until `fusee cluster upgrade"
            " --finalize`"
        )
    return {KEY: ["exact", plain, details]}


def split_details(raw: Any) -> tuple[Any, Details | None]:
    """Return the plain form and the details of a tag. Anything else is returned with None."""
    found: Any = raw
    if type(raw) is dict and len(found) == 1:
        match found.get(KEY):
            case ["exact", plain, details] if isinstance(details, dict):
                return plain, details  # pyright: ignore[reportUnknownVariableType]
            case _:
                pass
    return found, None


def plain_tree(raw: Any) -> Any:
    """Return decoded JSON with every `exact` tag in it replaced by its plain form."""
    plain = split_details(raw)[0]
    if type(plain) is list:
        return [plain_tree(item) for item in cast("list[Any]", plain)]
    if type(plain) is dict:
        return {key: plain_tree(item) for key, item in cast("Details", plain).items()}
    return plain


def plain_payload(payload: bytes) -> bytes:
    """Return a payload without its details. Bytes that are not JSON are returned unchanged."""
    if EXACT_MARK not in payload:
        return payload
    try:
        return msgspec.json.encode(plain_tree(msgspec.json.decode(payload)))
    except ValueError, RecursionError:
        return payload


def without_whole_marks(payload: bytes) -> bytes:
    """Return a payload without the detail `WHOLE`. Bytes that are not JSON stay unchanged."""
    if WHOLE_MARK not in payload:
        return payload
    try:
        return msgspec.json.encode(_unmarked(parse_with_digits(payload)))
    except ValueError, RecursionError:
        return payload


def _unmarked(raw: Any) -> Any:
    plain, details = split_details(raw)
    if details and WHOLE in details:
        del details[WHOLE]
        raw = raw if details else plain
    if type(raw) is list:
        return [_unmarked(item) for item in cast("list[Any]", raw)]
    if type(raw) is dict:
        return {key: _unmarked(item) for key, item in cast("Details", raw).items()}
    return raw


def without_layouts(payload: bytes) -> bytes:
    """Return a payload without the details `LAYOUT_KEYS`. One that has none stays unchanged."""
    if EXACT_MARK not in payload or not (b'"member' in payload or b'"names"' in payload):
        return payload
    try:
        raw = parse_with_digits(payload)
        bare = _without_layouts(raw)
        return payload if bare == raw else msgspec.json.encode(bare)
    except ValueError, RecursionError, AttributeError:
        return payload


def _without_layouts(raw: Any) -> Any:
    plain, details = split_details(raw)
    if type(plain) is list:
        plain = [_without_layouts(item) for item in cast("list[Any]", plain)]
    elif type(plain) is dict:
        plain = {key: _without_layouts(item) for key, item in cast("Details", plain).items()}
    if details is None:
        return plain
    kept = other_details(details)
    is_needless = details and not kept and split_details(plain)[1] is None
    return plain if is_needless else {KEY: ["exact", plain, kept]}


def other_details(details: Details) -> Details:
    """Return details, which may be the patch of a model, without `LAYOUT_KEYS`."""
    kept: Details = {}
    for key, part in details.items():
        if key in ("fields", "items"):
            inner = {name: rest for name, one in part.items() if (rest := other_details(one))}
            kept |= {key: inner} if inner else {}
        elif key == "extra":
            kept |= {key: rest} if (rest := other_details(part)) else {}
        elif key not in LAYOUT_KEYS:
            kept[key] = _without_layouts(part)
    return kept


def is_same_payload(recorded: bytes, given: bytes, rules: RunRules) -> bool:
    """Return whether a repeated start or signal carries the value that its run has recorded.

    A run that began below format level 3 may have recorded the value without its details, and
    with the keys of a TypedDict in another order. A value whose key is missing counts as equal.
    """
    if type(recorded) is Unreadable:
        return True
    if recorded != given:  # An earlier level, or a sender of plain JSON, has stored no layouts.
        bare = without_layouts(recorded), without_layouts(given)
        if (bare[0] is recorded) != (bare[1] is given):
            recorded, given = bare
    if not rules.marks_whole_instances:
        recorded, given = without_whole_marks(recorded), without_whole_marks(given)
    if (
        rules.stores_exact_values
        and not rules.stores_small_patches
        and _may_have_newer_details(recorded, given)
    ):
        return is_same_json(plain_payload(recorded), plain_payload(given))
    if recorded == given or rules.stores_exact_values:
        return is_same_json(recorded, given)
    try:
        return _sorted(recorded) == _sorted(plain_payload(given))
    except ValueError, RecursionError:
        return False


def _may_have_newer_details(recorded: bytes, given: bytes) -> bool:
    """Return whether two payloads may be those of one value, before level 8 and at it."""
    has_large_patch = b'"fields":{' in recorded and len(recorded) > SMALL_PATCH_BYTES
    return has_large_patch and len(given) < len(recorded)


def is_same_json(one: bytes, other: bytes) -> bool:
    """Return whether two payloads differ at most in digits that a float lacks, as in 19.90.

    The HTTP API keeps those digits, but a client in Python and an older release do not.
    """
    if one == other:
        return True
    try:
        return rounded(one) == rounded(other)
    except ValueError, RecursionError:
        return False


def differ_only_in_order(one: bytes, other: bytes) -> bool:
    """Return whether two payloads are equal but for the order of the keys of their objects."""
    try:
        return len(one) == len(other) and _sorted(one) == _sorted(other)
    except ValueError, RecursionError:
        return False


def rounded(payload: bytes | msgspec.Raw) -> bytes:
    """Return JSON as Python writes it after reading it, with only the digits of a float."""
    return msgspec.json.encode(msgspec.json.decode(payload))


def _sorted(payload: bytes) -> bytes:
    return msgspec.json.encode(msgspec.json.decode(payload), order="sorted")
