"""Convert between bytes and Base64 text that needs no quoting in a URL or a shell."""

from base64 import b64decode, urlsafe_b64encode

_TO_STANDARD = str.maketrans("-_", "+/")


def encode_base64(data: bytes) -> str:
    """Return the URL-safe text of `data`, without padding."""
    return urlsafe_b64encode(data).decode().rstrip("=")


def decode_base64(text: str) -> bytes:
    """Decode the standard or the URL-safe alphabet, with or without padding. Raises ValueError.

    `urlsafe_b64decode` cannot do this: from Python 3.15 on, it warns about `+` and `/`.
    """
    text = text.rstrip("=")
    return b64decode(text.translate(_TO_STANDARD) + "=" * (-len(text) % 4))
