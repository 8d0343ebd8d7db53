"""Skip a test, with the reason, if this Python cannot run its simulation."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from sim.unsupported import UnsupportedPython

if TYPE_CHECKING:
    from collections.abc import Iterator


@contextmanager
def skipped_if_not_here() -> Iterator[None]:
    try:
        yield
    except UnsupportedPython as lacking:
        pytest.skip(str(lacking))
