"""Count the Python calls that some work makes, and compare them with a budget.

A count does not depend on the machine. It does depend on the Python version, because asyncio
changes. So a budget has two limits: a tight one for the calls of Fusee's own functions, and a
wider one that includes the standard library.
"""

from __future__ import annotations

import gc
import sys
from collections import Counter
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import fusee

if TYPE_CHECKING:
    from collections.abc import Generator
    from types import CodeType, FrameType

_PRODUCT = Path(fusee.__file__).parent
_REPOSITORY = Path(__file__).parents[2]
_STAND_INS = (*(_REPOSITORY / name for name in ("tests", "bench", "sim")), _PRODUCT / "testing")
"""Calls of tests, of the benchmark's workflows and of simulated devices are not counted."""


class CallCounts:
    """Calls by function. Each resumption of a coroutine or a generator counts as a call."""

    def __init__(self) -> None:
        self.own: Counter[str] = Counter()
        """Calls of Fusee's functions, by "package/module.py:function"."""
        self.others: Counter[str] = Counter()
        """Calls of the standard library and of other packages."""

    def add(self, code: CodeType, count: int) -> None:
        """Add the calls of one function."""
        path = Path(code.co_filename)
        if not any(path.is_relative_to(folder) for folder in _STAND_INS):
            counts = self.own if path.is_relative_to(_PRODUCT) else self.others
            counts[f"{'/'.join(path.parts[-2:])}:{code.co_qualname}"] += count

    def check(self, units: int, *, own_max: float, total_max: float) -> None:
        """Raise AssertionError, with a profile, if the calls for each unit exceed a limit."""
        own = self.own.total() / units
        total = own + self.others.total() / units
        if own > own_max or total > total_max:
            profile = "\n".join(
                f"{count / units:8.2f}  {name}"
                for name, count in (self.own + self.others).most_common()
                if count >= units / 20
            )
            raise AssertionError(
                f"over budget: {own:.1f} calls in Fusee (at most {own_max:g}), {total:.1f} in all"
                f" (at most {total_max:g}). Take the new work off this path, or do it once a"
                f" batch.\n{profile}"
            )


@contextmanager
def counted_calls() -> Generator[CallCounts]:
    """Count the calls of the present thread. The result is complete when the block has ended."""
    counts = CallCounts()
    codes: list[CodeType] = []

    def note(frame: FrameType, event: str, _: object) -> None:
        if event == "call":
            codes.append(frame.f_code)

    gc.collect()  # Finalizers of what earlier tests left behind would be counted.
    before = sys.getprofile()
    sys.setprofile(note)
    try:
        yield counts
    finally:
        sys.setprofile(before)
    for code, count in Counter(codes).items():
        counts.add(code, count)
