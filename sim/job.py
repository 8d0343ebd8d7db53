"""What a campaign runs: a level in a mode, an optional bug, and the faults that are turned off."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class SeedOptions:
    """The options of one seed. The shrinker can reduce each of them when the seed fails."""

    without: tuple[str, ...] = ()
    events_max: int | None = None
    clients_max: int | None = None
    workload: str | None = None

    def values(self) -> dict[str, Any]:
        """Return what differs from the level's own defaults, by the names of its options."""
        values: dict[str, Any] = {
            "without": sorted(self.without) or None,
            "events_max": self.events_max,
            "clients_max": self.clients_max,
            "workload": self.workload,
        }
        return {name: value for name, value in values.items() if value is not None}

    def arguments(self) -> list[str]:
        """Return the same as arguments of a command line."""
        arguments = [f"--without {','.join(sorted(self.without))}"] if self.without else []
        if self.events_max is not None:
            arguments.append(f"--events {self.events_max}")
        if self.clients_max is not None:
            arguments.append(f"--clients {self.clients_max}")
        if self.workload is not None:
            arguments.append(f"--workload {self.workload}")
        return arguments


@dataclass(frozen=True, slots=True)
class Job:
    """The settings that all seeds of a campaign share."""

    level: str
    bug: str | None = None
    ask: SeedOptions = SeedOptions()
    seed_s_max: float = 60.0
    """A seed that takes longer hangs."""
    mode: str | None = None

    def command(self, seeds: range, ask: SeedOptions | None = None) -> str:
        """Return the command that runs these seeds again."""
        parts = [f"python -m sim.swarm --seeds {seeds.start}:{seeds.stop} --level {self.level}"]
        if self.mode is not None:
            parts.append(f"--mode {self.mode}")
        if self.bug is not None:
            parts.append(f"--bug {self.bug}")
        return " ".join(parts + (self.ask if ask is None else ask).arguments())
