"""Park idle runs early when the program has more runs loaded than it wants."""

from collections.abc import Callable, Mapping
from contextvars import Context
from functools import partial

from fusee.engine.residency.park import can_park
lazy from fusee.host.runs import HostedRun
lazy from fusee.runtime.lifecycle import Runtime

_SPARE = 8
"""This share of the limit is freed too, so that the runs are not sorted for each new one."""
_AGAIN_S = 0.05
"""The pause if too few runs were idle."""


class LoadedLimit:
    """Keeps the loaded runs within `loaded_max`, as far as they only wait."""

    def __init__(
        self, runs_max: int, loaded: Mapping[int, HostedRun], runtime_of: Callable[[], Runtime]
    ) -> None:
        self._runs_max = runs_max
        self._loaded = loaded
        self._runtime_of = runtime_of
        self._is_scheduled = False

    def check(self, delay_s: float = 0) -> None:
        """Have runs parked after the present turns, if too many are loaded."""
        if len(self._loaded) > self._runs_max and not self._is_scheduled:
            self._is_scheduled, runtime = True, self._runtime_of()
            # The callback must not inherit the variables of the run whose turn this is.
            park = partial(self._park, runtime)
            runtime.loop.call_later(delay_s, runtime.pump.guarded, park, context=Context())

    def _park(self, runtime: Runtime) -> None:
        self._is_scheduled, core = False, runtime.core
        if core.draining or len(self._loaded) <= self._runs_max:
            return
        now_us, runs = core.log.now_us(), (one.activation for one in self._loaded.values())
        idle = [
            one for one in runs if one.run_state.program is one and can_park(one.run_state, now_us)
        ]
        idle.sort(key=lambda one: (not one.run_state.is_parked, one.machine.now_us))
        for activation in idle[: len(self._loaded) - self._runs_max + self._runs_max // _SPARE]:
            runtime.scheduler.parking.park(activation.run_state)
        self.check(_AGAIN_S)
