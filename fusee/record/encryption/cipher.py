"""The interface of a cipher, through which the pure layers encrypt and decrypt."""

from typing import Protocol

from fusee.base.errors import KeyMissing

VERSION = b"\x01"
"""The first byte of every ciphertext. The ID of its key follows."""
KEY_ID_BYTES = 4


class BadCiphertext(Exception):
    """A ciphertext was changed, or was made for another place than the one where it was found."""


class Cipher(Protocol):
    """Authenticated encryption with a ring of keys."""

    @property
    def key_ids(self) -> tuple[str, ...]:
        """The IDs of all keys. The first is the active key, which encrypts, until `activate`."""
        ...

    def activate(self, key_id: str) -> None:
        """Make one of the keys the active key."""
        ...

    def encrypt(self, data: bytes, context: bytes, key_id: str | None = None) -> bytes:
        """Encrypt with the active key, or with the key `key_id`.

        `context` is the associated data: it is not stored, and `decrypt` needs the same bytes.
        """
        ...

    def decrypt(self, ciphertext: bytes, context: bytes) -> bytes:
        """Return the data. Raises `KeyMissing` or `BadCiphertext`."""
        ...


def key_id_of(ciphertext: bytes) -> str:
    """Return the ID of the key that made a ciphertext. This needs no key."""
    return ciphertext[len(VERSION) : len(VERSION) + KEY_ID_BYTES].hex()


def decrypt(cipher: Cipher | None, ciphertext: bytes, context: bytes) -> bytes:
    """Call `Cipher.decrypt`. Without a cipher, every key is missing."""
    if cipher is None:
        raise key_missing(key_id_of(ciphertext))
    return cipher.decrypt(ciphertext, context)


def key_missing(key_id: str) -> KeyMissing:
    """Return the error for data whose key is not in the key ring."""
    return KeyMissing(f"the data is encrypted with key {key_id}, which is not available", key_id)
