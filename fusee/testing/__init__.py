"""Test workflows in a deterministic simulator, with virtual time and injected faults.

- `Simulator` runs workflows on the real engine, with a simulated clock, disk and event loop.
- `Faults` sets how often processes crash, writes fail and runs are evicted from memory.
- `Stub` replaces a step function and records its calls as `StubCall` objects.
- `across_seeds` repeats a test with many seeds.
- `Replayer` checks that changed workflow code can still replay recorded journals.

The sub-packages are internal: `world` is the simulated machine, and `replay` implements `Replayer`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from fusee.testing.faults import Faults
    from fusee.testing.guard import NotSimulated
    from fusee.testing.replay.replayer import Replayer
    from fusee.testing.seed_runner import across_seeds
    from fusee.testing.simulator import Simulator
    from fusee.testing.stubs import Stub, StubCall

__all__ = ["Faults", "NotSimulated", "Replayer", "Simulator", "Stub", "StubCall", "across_seeds"]

_HOME_OF = {
    "Faults": "faults",
    "NotSimulated": "guard",
    "Replayer": "replay.replayer",
    "Simulator": "simulator",
    "Stub": "stubs",
    "StubCall": "stubs",
    "across_seeds": "seed_runner",
}


def __getattr__(name: str) -> Any:
    """Import a public name on first use, so that loading the pytest plugin stays cheap."""
    import importlib

    if name not in _HOME_OF:
        raise AttributeError(f"module 'fusee.testing' has no attribute {name!r}")
    home = importlib.import_module(f"fusee.testing.{_HOME_OF[name]}")
    value = globals()[name] = getattr(home, name)
    return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
