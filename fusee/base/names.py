"""Validate the names of runs, workflows, signals and steps.

Every entry point checks them before anything is appended. An empty ID in the log would be recovered
again and again, each time under a new ID.
"""

from fusee.base.limits import ID_BYTES_MAX, NAME_BYTES_MAX, ORDINAL_MAX, REASON_CHARS_MAX
from fusee.base.patterns import lazy_pattern

LABEL = lazy_pattern(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
"""The name of a cluster or replica. It is a DNS label, because certificates carry it."""


def check_id(value: str, what: str = "workflow ID", limit: int = ID_BYTES_MAX) -> str:
    """Return the ID. Raises `ValueError` unless it is 1 to 512 bytes, not blank, without NUL."""
    if not isinstance(value, str):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"the {what} is of type {type(value).__name__}; pass a str")
    # Most IDs are short and ASCII, and skip the encoding.
    if not value.isascii() or len(value) > limit:
        try:
            size = len(value.encode())
        except UnicodeEncodeError:
            raise ValueError(
                f"the {what} {value[:40]!r} holds a lone surrogate, which is no Unicode; "
                "decode the bytes it came from, or use their hex form"
            ) from None
        if size > limit:
            raise ValueError(
                f"the {what} {value[:40]!r}... is {size} bytes, over the limit of {limit}; "
                "use a hash of the long part"
            )
    if not value.strip():
        raise ValueError(f"the {what} is {'blank' if value else 'empty'}; pass one that names it")
    if "\0" in value:
        raise ValueError(f"the {what} {value[:40]!r} holds a NUL character; remove it")
    return str(value)


def check_name(value: str, what: str = "name") -> str:
    """Return the name. Raises `ValueError` unless it is 1 to 256 bytes, not blank, without NUL."""
    return check_id(value, what, NAME_BYTES_MAX)


def storable_name(text: str) -> str:
    """Return a name that another program has chosen in a form that a record can hold."""
    data = text.replace("\0", "").encode(errors="replace")[:NAME_BYTES_MAX]
    return data.decode(errors="ignore").strip() or "unnamed"


def check_ordinal(value: int | None) -> int | None:
    """Validate a run number, where None means the newest run. Raises `ValueError`."""
    if value is not None and (type(value) is not int or not 0 < value <= ORDINAL_MAX):
        raise ValueError(f"ordinal={value!r}: runs of an ID are counted from 1")
    return value


def check_reason(reason: object) -> str:
    """Return the reason for an operator's action, if it is valid."""
    if not isinstance(reason, str):
        raise TypeError(f"a reason is a string, not a {type(reason).__name__}")
    if len(reason) > REASON_CHARS_MAX:
        raise ValueError(f"a reason has at most {REASON_CHARS_MAX:,} characters; shorten it")
    try:
        reason.encode()
    except UnicodeEncodeError:
        raise ValueError("the reason is not valid Unicode: it has a lone surrogate") from None
    return str(reason)
