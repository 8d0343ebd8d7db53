"""Read a key ring from a file, from text, or from what a callable returns.

A key is 32 random bytes, written in base64 or hexadecimal. A key file has one key on each line, and
may have comments that begin with `#`. The first key encrypts, and all keys decrypt.

No error of this module quotes its input, because the input may be a key with a typing mistake.
"""

import base64
import os
from collections.abc import Callable, Sequence
from typing import cast

from fusee.base.base64_text import decode_base64
from fusee.base.errors import ConfigError
from fusee.base.limits import KEY_FILE_BYTES_MAX, KEYS_MAX
from fusee.base.patterns import lazy_pattern
from fusee.base.text import decode_text, stripped
from fusee.io.encryption.key_ids import KEY_BYTES, id_of_key
lazy from fusee.io.encryption.cipher import AesGcmCipher
lazy from fusee.record.encryption.cipher import Cipher

Key = bytes | str | os.PathLike[str]
"""32 random bytes, the text of a key file, or the path of a key file."""
Keys = Key | Sequence[Key]
KeySource = Keys | Callable[[], Keys]
"""What `Engine.open(key=...)` accepts."""

_BASE64 = lazy_pattern(r"[A-Za-z0-9+/_-]{43}=?")
_HEXADECIMAL = lazy_pattern(r"[0-9A-Fa-f]{64}")
_ENDS_WITH_KEY = lazy_pattern(r"([A-Za-z0-9+/_-]{38}=|[0-9A-Fa-f]{64})$")
"""A key that was given as a path. A directory may precede it, and "//" in it may have become "/".
"""
_FORMAT = (
    "a key is 32 random bytes in base64 (44 characters) or hexadecimal (64 characters); make one"
    " with `fusee keys add FILE` or `openssl rand -base64 32`"
)


def format_key(key: bytes) -> str:
    """Return a key as a key file holds it."""
    return base64.b64encode(key).decode()


def cipher_of(keys: Sequence[bytes], entropy: Callable[[int], bytes] = os.urandom) -> Cipher:
    """Return the cipher of a key ring. Raises `ConfigError` if `cryptography` is not installed."""
    return AesGcmCipher(keys, entropy)


def load_keys(source: KeySource) -> list[bytes]:
    """Return the keys of a source, the active one first. Raises `ConfigError` or `TypeError`."""
    given = source() if callable(source) else source
    items = cast("Sequence[Key]", given) if isinstance(given, list | tuple) else [given]
    return _checked([key for item in items for key in _keys_in(item)], "key=")


def read_key_file(path: str | os.PathLike[str]) -> list[bytes]:
    """Return the keys of a file, the active one first. Raises `ConfigError`."""
    return parse_keys(read_key_text(path), os.fspath(path))


def read_key_text(path: str | os.PathLike[str]) -> str:
    """Return the text of a key file. Raises `ConfigError`."""
    try:
        with open(os.path.expanduser(path), "rb") as file:
            data = file.read(KEY_FILE_BYTES_MAX + 1)
    except OSError as error:
        if _ENDS_WITH_KEY.search(os.fspath(path)):
            raise ConfigError("expected the path of a key file, but got a key") from None
        raise ConfigError(
            f"cannot read the key file {os.fspath(path)}: {error.strerror}. Correct the path or the"
            " permissions"
        ) from None
    if len(data) > KEY_FILE_BYTES_MAX:
        raise ConfigError(f"{os.fspath(path)} is too large to be a key file: {_FORMAT}")
    return _text_of(data)


def parse_keys(text: str, origin: str) -> list[bytes]:
    """Return the keys in the text of a key file. `origin` names the text in errors."""
    keys: list[bytes] = []
    for number, line in enumerate(text.splitlines(), start=1):
        if key := key_in_line(line):
            keys.append(key)
        elif _content_of(line):
            raise ConfigError(f"{origin}, line {number}: this is not a key; {_FORMAT}")
    return _checked(keys, origin)


def key_in_line(line: str) -> bytes | None:
    """Return the key on one line of a key file, or None if the line has no valid key."""
    word = _content_of(line)
    if _HEXADECIMAL.fullmatch(word):
        return bytes.fromhex(word)
    if _BASE64.fullmatch(word):
        return decode_base64(word)
    return None


def _content_of(line: str) -> str:
    return stripped(line.partition("#")[0]).strip("\"'")


def _looks_like_key(text: str) -> bool:
    return any(map(key_in_line, text.splitlines()))


def _text_of(data: bytes) -> str:
    return decode_text(data, errors="replace")


def _keys_in(item: object) -> list[bytes]:
    if isinstance(item, bytes | bytearray):
        if len(item) == KEY_BYTES:
            return [bytes(item)]
        return parse_keys(_text_of(bytes(item)), "key=")
    if isinstance(item, os.PathLike):
        return read_key_file(cast("os.PathLike[str]", item))
    if not isinstance(item, str):
        raise TypeError(
            "key= takes a key, the path of a key file, a list of those, or a function that returns"
            f" them, not {type(item).__name__}"
        )
    if os.path.exists(os.path.expanduser(item)):
        return read_key_file(item)
    if _looks_like_key(item):
        return parse_keys(item, "key=")
    raise ConfigError(f"key= is neither a key nor the path of an existing file; {_FORMAT}")


def _checked(keys: list[bytes], origin: str) -> list[bytes]:
    unique = list(dict.fromkeys(keys))
    if not unique:
        raise ConfigError(f"{origin} has no key; {_FORMAT}")
    if len(unique) > KEYS_MAX:
        raise ConfigError(
            f"{origin} has more than {KEYS_MAX} keys; remove those that `fusee keys usage` does not"
            " list"
        )
    if len(set(map(id_of_key, unique))) < len(unique):
        raise ConfigError(f"{origin}: two keys have the same ID by chance; replace the newer one")
    return unique
