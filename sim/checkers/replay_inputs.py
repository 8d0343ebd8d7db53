"""Check that replaying unchanged code gives each step the same arguments as the first time.

The step function would not notice a difference, because it gets the recorded arguments (ST-2).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.executor.attempt import Attempt

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.sdk.current import StepContext


def changed_inputs(step: StepContext) -> Iterator[str]:
    """Yield a message if a replay gave a step with side effects different arguments."""
    assert isinstance(step, Attempt), "must be called inside a step function"
    given = step.task.call.given
    if given is not None:
        yield f"the replay gave step {step.key} the arguments {given!r}, not the recorded ones"
