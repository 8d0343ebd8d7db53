"""Keep the checkout's path and line numbers out of the tracebacks that simulated runs record.

A recorded failure contains its traceback, so it affects the size and hash of its batch, and through
them the rest of the seed. With absolute paths, one seed would differ between two checkouts, and a
failure in CI could not be reproduced elsewhere.
"""

from __future__ import annotations

import re
from contextlib import contextmanager
from pathlib import PurePath
from typing import TYPE_CHECKING

from fusee.values.failure import encode

if TYPE_CHECKING:
    from collections.abc import Generator

_LOCATION = re.compile(r'^  File "(.*)", line \d+,', re.MULTILINE)


@contextmanager
def portable_tracebacks() -> Generator[None]:
    """Record each frame with its bare file name and no line number, during the block."""
    real = encode._traceback_of

    def portable(exc: BaseException, old: str) -> str:
        return _LOCATION.sub(lambda found: f'  File "{PurePath(found[1]).name}",', real(exc, old))

    encode._traceback_of = portable
    try:
        yield
    finally:
        encode._traceback_of = real
