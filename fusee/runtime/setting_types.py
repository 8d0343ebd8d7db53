"""The types of settings: how each is read from text, checked, and described in the schema."""

import ipaddress
import os
import re
from collections.abc import Callable, Mapping
from typing import Any, cast, get_args

import msgspec

from fusee.base.addresses import HEALTH_PORT, split_address
from fusee.base.diagnostics.entry import Action
from fusee.base.diagnostics.policy import check_code
from fusee.base.durations import seconds
from fusee.base.limits import BUILD_BYTES_MAX
from fusee.base.patterns import lazy_pattern
from fusee.runtime.path_mistakes import check_not_mistaken

_BOOLEANS = {
    **dict.fromkeys(("true", "yes", "on", "1"), True),
    **dict.fromkeys(("false", "no", "off", "0"), False),
}
_NO_VALUE = ("none", "off", "false", "never")
_ACTIONS = get_args(Action)
_SIZE = lazy_pattern(r"([0-9][0-9_]*(?:\.[0-9]+)?) *(?:([kmgt])(i?)b?|b)?", re.IGNORECASE)


class SettingType(msgspec.Struct, frozen=True):
    """One type of setting."""

    label: str
    """Its name in the reference."""
    schema: Mapping[str, Any]
    """The JSON Schema of its values in a file."""
    check: Callable[[Any], object]
    """Raises a ValueError or TypeError that says what a valid value looks like."""
    parse: Callable[[str], Any] = str
    """Converts the text of a variable or a TOML string. Invalid text is returned for `check`."""
    is_path: bool = False
    """In a file, a relative path starts at the directory of that file."""


def _require(is_right: bool, expected: str) -> None:
    if not is_right:
        raise ValueError(expected)


def _parse_boolean(text: str) -> bool | str:
    return _BOOLEANS.get(text.lower(), text)


def _parse_whole_number(text: str) -> int | str:
    return int(text) if re.fullmatch(r"[0-9]+(_[0-9]+)*", text) else text


def _parse_size(text: str) -> int | str:
    found = _SIZE.fullmatch(text)
    if found is None:
        return text
    number, prefix, is_binary = found.groups()
    factor: int = (1024 if is_binary else 1000) ** (" kmgt".index(prefix.lower()) if prefix else 0)
    return round(float(number.replace("_", "")) * factor)


def _parse_duration(text: str) -> float | str:
    return float(text) if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text) else text


def _parse_replicas(text: str) -> dict[str, str] | str:
    pairs = [part.partition("=") for part in text.split(",") if part.strip()]
    replicas = {name.strip(): address.strip() for name, _, address in pairs}
    return replicas if len(replicas) == len(pairs) and all(replicas.values()) else text


def _check_replicas(value: object) -> None:
    expected = 'a table such as { a = "10.0.0.1:7001" }, or text such as "a=10.0.0.1:7001,b=..."'
    _require(isinstance(value, Mapping), f"{expected}, with each name once")
    for address in cast("Mapping[str, object]", value).values():
        _check_address(address)


def _check_address(value: object) -> None:
    _require(isinstance(value, str), 'an address such as "10.0.0.1:7001"')
    split_address(str(value))


def _check_server_address(value: object) -> None:
    _require(isinstance(value, bool | str), 'true, false, or an address such as "0.0.0.0:7003"')
    if isinstance(value, str):
        split_address(value, HEALTH_PORT)


def _parse_list(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _check_texts(value: object) -> None:
    items = cast("list[object]", value) if isinstance(value, list | tuple) else [None]
    _require(all(isinstance(one, str) for one in items), 'a list of texts, such as ["a", "b"]')


def _parse_roles(text: str) -> dict[str, list[str]] | str:
    parts = [part.rpartition("=") for part in text.split(";") if part.strip()]
    roles = {name.strip(): _parse_list(words) for name, _, words in parts}
    return roles if len(roles) == len(parts) and all(roles) else text


def _check_roles(value: object) -> None:
    expected = 'a table such as { anna = ["read", "operate"] }, or "anna=read,operate; *=read"'
    _require(isinstance(value, Mapping) and len(cast("Any", value)) > 0, expected)
    for name, words in cast("Mapping[object, object]", value).items():
        _require(isinstance(name, str), expected)
        _require(not isinstance(words, Mapping), "a name with a dot needs quotes")
        _check_texts(words)


def _parse_actions(text: str) -> dict[str, str] | str:
    pairs = [part.partition("=") for part in re.split("[,;]", text) if part.strip()]
    actions = {code.strip(): action.strip().lower() for code, _, action in pairs}
    return actions if len(actions) == len(pairs) and all(actions.values()) else text


def _check_actions(value: object) -> None:
    expected = 'a table such as { large-payload = "ignore" }, or "large-payload=ignore,..."'
    _require(isinstance(value, Mapping), f"{expected}, with each code once")
    for code, action in cast("Mapping[object, object]", value).items():
        check_code(code)
        _require(action in _ACTIONS, f'{code} must be "ignore", "warn" or "error"')


def _check_networks(value: Any) -> None:
    _check_texts(value)
    for network in value:
        ipaddress.ip_network(network, strict=False)


def _check_url(value: object) -> None:
    is_url = isinstance(value, str) and re.fullmatch(r"https?://[^\s/?#]+[^\s?#]*", value)
    _require(bool(is_url), 'a URL without a query, such as "https://shop.example.com/fusee"')


def _check_name(example: str, value: object) -> None:
    is_name = isinstance(value, str) and value.isprintable() and value == value.strip()
    _require(
        is_name and 0 < len(str(value).encode()) <= BUILD_BYTES_MAX,
        f"a name in quotes, such as {example}, of at most {BUILD_BYTES_MAX} bytes",
    )


def _check_function(value: object) -> None:
    if isinstance(value, str):
        is_name = re.fullmatch(r"\w+(\.\w+)*:\w+(\.\w+)*", value) is not None
        _require(is_name, 'the name of a function as MODULE:ATTR, such as "shop.boot:set_up"')
        return
    import inspect  # Few engines have such a setting.

    _require(
        inspect.isfunction(value) and "<" not in value.__qualname__,
        "a function at the top level of a module, or its name as MODULE:ATTR",
    )
    function = cast("Callable[..., object]", value)
    _require(not inspect.iscoroutinefunction(function), "a plain `def`, not an `async def`")
    try:
        inspect.signature(function).bind()
    except TypeError:
        raise ValueError("a function that needs no arguments") from None


def _check_path(value: object) -> None:
    _require(isinstance(value, str | os.PathLike), "a path")
    _require(value != "", "the path is empty")
    check_not_mistaken(os.fsdecode(cast("str | os.PathLike[str]", value)))


def _check_store_url(value: object) -> None:
    text = str(value)
    if re.fullmatch(r"(s3|gs|az)://[\w.-]+(/[^\s?#]*)?", text):
        return
    _require(
        text.startswith("file:///") or not re.match(r"\w+:/", text),
        'a URL such as "s3://bucket/prefix" (or gs://, az://), or the path of a directory',
    )
    _check_path(text.removeprefix("file://") if text.startswith("file:///") else value)


def _check_http_url(value: object) -> None:
    is_url = isinstance(value, str) and re.fullmatch(r"https?://[^\s@?#]+", value) is not None
    _require(is_url, 'a URL such as "https://s3.example.com", without credentials')


def whole_number(least: int, most: int | None = None) -> SettingType:
    """Return the type of a count."""
    expected = f"a whole number of at least {least:,}"
    schema: dict[str, Any] = {"type": "integer", "minimum": least}
    if most is not None:
        expected, schema["maximum"] = f"a whole number from {least:,} to {most:,}", most
    return SettingType(
        "number",
        schema,
        lambda value: _require(type(value) is int and least <= value <= (most or value), expected),
        _parse_whole_number,
    )


def size(least: int, most: int | None = None) -> SettingType:
    """Return the type of a number of bytes, which a file or a variable may write as "512MiB"."""
    count = whole_number(least, most)
    schema = {**count.schema, "type": ["integer", "string"]}
    return SettingType("size", schema, count.check, _parse_size)


def duration(least_s: float = 0.0) -> SettingType:
    """Return the type of a duration."""
    return SettingType(
        "duration",
        {"type": ["number", "string"]},
        lambda value: _require(seconds(value) >= least_s, f"at least {least_s:g} s"),
        _parse_duration,
    )


def choice(*words: str) -> SettingType:
    """Return the type of a setting that is one of some words."""
    expected = " or ".join(map(repr, words))
    return SettingType(
        " or ".join(f'`"{word}"`' for word in words),
        {"enum": list(words)},
        lambda value: _require(value in words, expected),
        str.lower,
    )


def or_none(inner: SettingType) -> SettingType:
    """Return a type that can be switched off: with None in Python, and "none" elsewhere."""
    return SettingType(
        f'{inner.label} or `"none"`',
        inner.schema,
        lambda value: value is None or inner.check(value),
        lambda text: None if text.lower() in _NO_VALUE else inner.parse(text),
    )


BOOLEAN = SettingType(
    "boolean",
    {"type": "boolean"},
    lambda value: _require(isinstance(value, bool), "true or false"),
    _parse_boolean,
)
TEXT = SettingType(
    "text", {"type": "string"}, lambda value: _require(isinstance(value, str), "text, in quotes")
)
BUILD = SettingType(
    "text", {"type": "string"}, lambda value: _check_name('"1.4.2" or a commit', value)
)
APPLICATION = SettingType("text", {"type": "string"}, lambda value: _check_name('"shop"', value))
FLEET = SettingType("text", {"type": "string"}, lambda value: _check_name('"mail"', value))
FUNCTION = SettingType("text", {"type": "string"}, _check_function)
PATH = SettingType("path", {"type": "string"}, _check_path, is_path=True)
STORE_URL = SettingType("URL or path", {"type": "string"}, _check_store_url, is_path=True)
HTTP_URL = SettingType("URL", {"type": "string"}, _check_http_url)
URL = SettingType("URL", {"type": "string"}, _check_url)
ADDRESS = SettingType("address", {"type": "string"}, _check_address)
SERVER_ADDRESS = SettingType(
    "boolean or address", {"type": ["boolean", "string"]}, _check_server_address, _parse_boolean
)
_LIST_SCHEMA = {"type": ["array", "string"], "items": {"type": "string"}}
TEXTS = SettingType("list", _LIST_SCHEMA, _check_texts, _parse_list)
NETWORKS = SettingType("list", _LIST_SCHEMA, _check_networks, _parse_list)
ROLES = SettingType(
    "table of lists",
    {"type": ["object", "string"], "additionalProperties": {**_LIST_SCHEMA, "type": "array"}},
    _check_roles,
    _parse_roles,
)
ACTIONS = SettingType(
    "table of actions",
    {"type": ["object", "string"], "additionalProperties": {"enum": list(_ACTIONS)}},
    _check_actions,
    _parse_actions,
)
REPLICAS = SettingType(
    "table of addresses",
    {"type": ["object", "string"], "additionalProperties": {"type": "string"}},
    _check_replicas,
    _parse_replicas,
)
