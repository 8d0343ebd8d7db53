"""What one call of `Engine.serve` asks for."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from fusee.base.limits import SERVED_SLOTS_MAX
from fusee.base.names import check_name
from fusee.sdk.step import StepSpec, check_remote, spec_of
lazy from fusee.step_worker.job import Job

type RunForeign = Callable[[Job], Awaitable[bytes]]
"""Runs an attempt in the program of a host, and returns the outcome."""
ANY_STEP = ""
"""Under this name, a `Serving` has the function for all steps of its pools."""


class Serving(NamedTuple):
    """Steps that an engine runs for some pools, at most `slots` at a time."""

    pools: tuple[str, ...]
    steps: Mapping[str, StepSpec | RunForeign]
    slots: int
    own_loop: bool = False

    @property
    def specs(self) -> list[StepSpec]:
        """The steps whose functions are in this process."""
        return [step for step in self.steps.values() if isinstance(step, StepSpec)]

    @property
    def process_specs(self) -> dict[str, StepSpec]:
        """Those of them that have `process=True`, by the names under which they are served."""
        steps = self.steps.items()
        return {name: one for name, one in steps if isinstance(one, StepSpec) and one.in_process}


def steps_by_name(functions: Iterable[Callable[..., Any]]) -> dict[str, StepSpec]:
    """Return the specs of the steps to serve. Raises `TypeError` or `ValueError`."""
    if callable(functions):
        raise TypeError("steps= takes a list, as in steps=[encode]")
    found: dict[str, StepSpec] = {}
    for spec in map(spec_of, functions):
        check_remote(spec)
        if spec.is_elsewhere:
            raise TypeError(f"the remote_step '{spec.name}' has no code; serve its function")
        if found.setdefault(spec.name, spec).fn != spec.fn:
            raise ValueError(_same_name(spec.name))
    return found


def check_serving(serving: Serving, earlier: Sequence[Serving]) -> None:
    """Raise `TypeError` or `ValueError` unless an engine can also serve this."""
    if not serving.pools:
        raise ValueError("name at least one pool to serve")
    for pool in serving.pools:
        check_name(pool, what="pool name")
    if not serving.steps:
        raise ValueError("give at least one step to serve")
    free = SERVED_SLOTS_MAX - sum(one.slots for one in earlier)
    if type(serving.slots) is not int or not 0 <= serving.slots <= free:
        raise ValueError(
            f"slots must be a number from 0 to {free:,}, not {serving.slots!r}; one engine serves"
            f" at most {SERVED_SLOTS_MAX:,} steps at a time"
        )
    for other in [one for one in earlier if not set(one.pools).isdisjoint(serving.pools)]:
        for spec in other.specs:
            own = serving.steps.get(spec.name)
            if isinstance(own, StepSpec) and own.fn != spec.fn:
                raise ValueError(_same_name(spec.name))


def _same_name(name: str) -> str:
    return (
        f"two steps of one pool are called '{name}'; give one of them another name= in @step, or"
        " serve each object in a pool of its own"
    )
