"""Test workflows in a deterministic simulator, with virtual time and injected faults.

- `Simulator` runs workflows on the real engine, with a simulated clock, disk and event loop.
- `Faults` sets how often processes crash, writes fail and runs are evicted from memory.
- `Stub` replaces a step function and records its calls as `StubCall` objects.
- `across_seeds` repeats a test with many seeds.
- `Replayer` checks that changed workflow code can still replay recorded journals.

The sub-packages are internal: `world` is the simulated machine, and `replay` implements `Replayer`.
"""

lazy from fusee.testing.faults import Faults
lazy from fusee.testing.guard import NotSimulated
lazy from fusee.testing.replay.replayer import Replayer
lazy from fusee.testing.seed_runner import across_seeds
lazy from fusee.testing.simulator import Simulator
lazy from fusee.testing.stubs import Stub, StubCall

__all__ = ["Faults", "NotSimulated", "Replayer", "Simulator", "Stub", "StubCall", "across_seeds"]
