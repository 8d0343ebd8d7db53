"""A replay gives each step what the first run gave it, where no code has changed meanwhile.

The function would not notice: it gets the arguments that were recorded (ST-2).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.executor.attempt import Attempt

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.sdk.current import StepContext


def given_anew(step: StepContext) -> Iterator[str]:
    """Yield a sentence if the code has given a step with effects other arguments than before."""
    assert isinstance(step, Attempt), "asked inside of a step's function"
    given = step.op.given
    if given is not None:
        yield f"step {step.key} was recorded with other arguments than {given!r}, its replay's"
