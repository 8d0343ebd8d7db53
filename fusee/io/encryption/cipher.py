"""AES-256-GCM with a ring of keys. Implements `fusee.record.encryption.cipher.Cipher`.

    ciphertext = version (1) | key ID (4) | salt (8) | nonce (12) | encrypted data | tag (16)

The keys of the ring never encrypt data themselves. HKDF-SHA256 derives a data key from a ring key
and the first three fields. Random nonces are safe for about 2**32 messages of one key, so each
process draws its own salt, and draws a new one long before that limit (EN-3).
"""

import os
from collections.abc import Callable, Sequence
from functools import lru_cache

from fusee.base.errors import ConfigError
from fusee.base.limits import DATA_KEY_USES_MAX, DATA_KEYS_CACHED_MAX
from fusee.io.encryption.key_ids import KEY_BYTES, id_of_key
from fusee.record.encryption.cipher import (
    KEY_ID_BYTES,
    VERSION,
    BadCiphertext,
    key_id_of,
    key_missing,
)

try:
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM
    from cryptography.hazmat.primitives.hashes import SHA256
    from cryptography.hazmat.primitives.kdf.hkdf import HKDF
except ImportError as error:
    raise ConfigError(
        "payload encryption needs the package cryptography: install Fusee's extra `encryption`"
    ) from error


_SALT_BYTES = 8
_NONCE_BYTES = 12
_TAG_BYTES = 16
_HEADER_BYTES = len(VERSION) + KEY_ID_BYTES + _SALT_BYTES
_DATA_START = _HEADER_BYTES + _NONCE_BYTES


class _DataKey:
    """A data key that this process encrypts with, and how many more messages it may encrypt."""

    __slots__ = ("aes", "header", "uses_left")

    def __init__(self, header: bytes, aes: AESGCM, uses_left: int) -> None:
        self.header = header
        self.aes = aes
        self.uses_left = uses_left


class AesGcmCipher:
    """Encrypts with the first of its keys, and decrypts with any of them."""

    def __init__(
        self,
        keys: Sequence[bytes],
        entropy: Callable[[int], bytes] = os.urandom,
        uses_max: int = DATA_KEY_USES_MAX,
    ) -> None:
        self._keys = {id_of_key(key): key for key in keys}
        self.key_ids = tuple(self._keys)
        self._active_id = self.key_ids[0]
        self._entropy = entropy
        self._uses_max = uses_max
        self._data_keys: dict[str | None, _DataKey] = {}
        self._aes_of = lru_cache(DATA_KEYS_CACHED_MAX)(self._derive)

    def activate(self, key_id: str) -> None:
        """See `Cipher.activate`."""
        if key_id != self._active_id:
            self._active_id = key_id
            self._data_keys.pop(None, None)

    def encrypt(self, data: bytes, context: bytes, key_id: str | None = None) -> bytes:
        """See `Cipher.encrypt`."""
        data_key = self._data_keys.get(key_id)
        if data_key is None or not data_key.uses_left:
            data_key = self._data_keys[key_id] = self._new_data_key(key_id or self._active_id)
        data_key.uses_left -= 1
        nonce = self._entropy(_NONCE_BYTES)
        return data_key.header + nonce + data_key.aes.encrypt(nonce, data, context)

    def decrypt(self, ciphertext: bytes, context: bytes) -> bytes:
        """See `Cipher.decrypt`."""
        if len(ciphertext) < _DATA_START + _TAG_BYTES or not ciphertext.startswith(VERSION):
            raise BadCiphertext("the ciphertext is cut off or has an unknown format")
        aes = self._aes_of(ciphertext[:_HEADER_BYTES])
        nonce = ciphertext[_HEADER_BYTES:_DATA_START]
        try:
            return aes.decrypt(nonce, ciphertext[_DATA_START:], context)
        except InvalidTag:
            raise BadCiphertext("the ciphertext fails authentication") from None

    def _new_data_key(self, key_id: str) -> _DataKey:
        header = VERSION + bytes.fromhex(key_id) + self._entropy(_SALT_BYTES)
        return _DataKey(header, self._aes_of(header), self._uses_max)

    def _derive(self, header: bytes) -> AESGCM:
        key_id = key_id_of(header)
        if key_id not in self._keys:
            raise key_missing(key_id)
        derivation = HKDF(SHA256(), KEY_BYTES, salt=header, info=b"fusee data key")
        return AESGCM(derivation.derive(self._keys[key_id]))
