"""Completion tokens: the secret text with which a caller completes one operation of one run.

    token = "fct_" + base64url(msgpack [workflow ID, ordinal, position, MAC])

Each operation draws its own secret, which its `Scheduled` record stores. The MAC is the HMAC of the
operation's address under that secret. A replay therefore computes the same token, and a run that
copies the record, as a reset does, gets a token that the old one does not reveal (CP-1).
"""

import hmac
from typing import Annotated

import msgspec
from msgspec import Meta

from fusee.base.base64_text import decode_base64, encode_base64
from fusee.base.errors import CompletionNotFound
from fusee.base.limits import ID_BYTES_MAX, ORDINAL_MAX

PREFIX = "fct_"
SECRET_BYTES = 16
MAC_BYTES = 16
TOKEN_CHARS_MAX = 2 * ID_BYTES_MAX
"""More than the token of the longest workflow ID has."""


class Token(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The address of an operation, and the proof that its holder was given the token."""

    workflow_id: Annotated[str, Meta(min_length=1, max_length=ID_BYTES_MAX)]
    ordinal: Annotated[int, Meta(ge=1, le=ORDINAL_MAX)]
    position: Annotated[int, Meta(ge=1, le=2**53)]
    mac: Annotated[bytes, Meta(min_length=MAC_BYTES, max_length=MAC_BYTES)]

    def __repr__(self) -> str:
        return f"<token of {self.key}>"  # The MAC must not reach a log.

    @property
    def key(self) -> str:
        """The operation's address, "id/ordinal/position"."""
        return f"{self.workflow_id}/{self.ordinal}/{self.position}"

    def text(self) -> str:
        """Return the token as users see it. It needs no quoting in a URL or a shell."""
        return PREFIX + encode_base64(msgspec.msgpack.encode(self))


class CompletionInput(msgspec.Struct, frozen=True, gc=False):
    """The `input` of a completion's `Scheduled` record, stored as JSON."""

    secret: bytes
    heartbeat_us: int = 0
    """The longest allowed time between two heartbeats, or 0 if none are required."""

    def encode(self) -> bytes:
        """Return the bytes to record."""
        return msgspec.json.encode(self)

    def token(self, workflow_id: str, ordinal: int, position: int) -> Token:
        """Return the token of the operation at this address."""
        address = msgspec.msgpack.encode((workflow_id, ordinal, position))
        mac = hmac.digest(self.secret, address, "sha256")[:MAC_BYTES]
        return Token(workflow_id, ordinal, position, mac)

    def accepts(self, token: Token) -> bool:
        """Return whether a token was made from this secret. The time does not depend on its MAC."""
        expected = self.token(token.workflow_id, token.ordinal, token.position)
        return hmac.compare_digest(expected.mac, token.mac)


decode_input = msgspec.json.Decoder(CompletionInput).decode
_decode_token = msgspec.msgpack.Decoder(Token).decode


def parse_token(text: str) -> Token:
    """Read a token, ignoring white space around it. Raises `CompletionNotFound` if malformed."""
    if not isinstance(text, str):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"the token is of type {type(text).__name__}; pass `completion.token`")
    text = text.strip()
    if text.startswith(PREFIX) and len(text) <= TOKEN_CHARS_MAX:
        try:
            token = _decode_token(decode_base64(text.removeprefix(PREFIX)))
        except ValueError, RecursionError, msgspec.DecodeError:
            pass
        else:
            if token.text() == text:  # The decoders accept several spellings of one value.
                return token
    raise CompletionNotFound(
        f"this is not a completion token; pass the whole of `completion.token`, which begins with"
        f" {PREFIX!r}"
    )
