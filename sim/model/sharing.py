"""Let runs share even a few small signals, which they otherwise do only for a backlog (CN-10)."""

from contextlib import AbstractContextManager, nullcontext
from unittest.mock import patch

from fusee.engine.runs import inherited_signals


def sharing_of(seed: int) -> AbstractContextManager[object]:
    """Return a context in which, for three seeds of seven, each signal counts as a large one."""
    if seed % 7 >= 3:
        return nullcontext()
    return patch.object(inherited_signals, "RECORD_BYTES", inherited_signals.SHARED_BYTES_MIN)
