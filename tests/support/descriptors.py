"""Use up all file descriptors of the process."""

from __future__ import annotations

import os
import resource
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def no_descriptors_left(but: int = 0) -> Iterator[None]:
    """Let every open fail with EMFILE, but for some; what is open stays open."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    limit = 3
    if but:
        free = [os.dup(0) for _ in range(but)]  # The lowest numbers are given out first.
        limit = free[-1] + 1
        for fd in free:
            os.close(fd)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
