"""Derive an independent random stream from a seed for each purpose.

An extra draw in one place must not shift the draws in another, or every change to the simulator
would change every seed. So generators are not shared, and none is derived from `hash()`, which
differs between processes.
"""

from hashlib import blake2b
from random import Random


def number(seed: int, name: str) -> int:
    """Return 64 bits that depend only on the seed and the name."""
    digest = blake2b(f"{seed}/{name}".encode(), digest_size=8).digest()
    return int.from_bytes(digest, "little")


def stream(seed: int, name: str) -> Random:
    """Return the seed's random generator for the named purpose."""
    return Random(number(seed, name))
