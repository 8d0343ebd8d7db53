"""The size of a key, and the ID by which records and messages name it."""

import hmac

from fusee.record.encryption.cipher import KEY_ID_BYTES

KEY_BYTES = 32


def id_of_key(key: bytes) -> str:
    """Return the ID of a key. It is derived from the key, and reveals nothing about it."""
    return hmac.digest(key, b"fusee key id", "sha256")[:KEY_ID_BYTES].hex()
