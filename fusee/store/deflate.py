"""Compress bytes with zlib, without releasing the GIL.

`zlib.compress` releases the GIL, and next to a busy event loop it can take 5 ms to get it back. A
store that called it for each run could write only 200 runs a second. So this module calls the same
C library through `ctypes.PyDLL`, which keeps the GIL. `zlib.decompress` reads the result.
"""

import zlib
from collections.abc import Callable
from contextlib import suppress
from functools import cache

_LIBRARIES = (getattr(zlib, "__file__", None), "libz.so.1", "libz.dylib")
"""Where to look: in what Python's own module is linked with, and then in the system's library."""
_Z_OK = 0


def deflate(data: bytes) -> bytes:
    """Return a zlib stream that is shorter than `data`, or else `data` itself.

    It also returns `data` if this Python cannot load the library.
    """
    compress = _load()
    return compress(data) if compress is not None and data else data


@cache
def _load() -> Callable[[bytes], bytes] | None:
    for library in _LIBRARIES:
        with suppress(ImportError, OSError, AttributeError):
            return _bind(library)
    return None


def _bind(library: str | None) -> Callable[[bytes], bytes]:
    from ctypes import POINTER, PyDLL, byref, c_char, c_char_p, c_int, c_ulong

    compress2 = PyDLL(library).compress2
    compress2.argtypes = POINTER(c_char), POINTER(c_ulong), c_char_p, c_ulong, c_int

    def compress(data: bytes) -> bytes:
        output, size = bytearray(len(data)), c_ulong(len(data) - 1)
        first = c_char.from_buffer(output)
        status = compress2(byref(first), byref(size), data, len(data), zlib.Z_BEST_SPEED)
        return bytes(output[: size.value]) if status == _Z_OK else data

    return compress
