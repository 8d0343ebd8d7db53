"""The deploys level: does the deploy check keep a bad build from the runs, without an outage?

A seed gives one or two processes of a group, or of a server's workers, a good or a bad build.
During their checks, it ends the primary's reign, kills a checking process, or takes the good ones
away.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import fusee.replay.deploy_check  # noqa: F401  # pyright: ignore[reportUnusedImport]
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.testing.world.outcome import SeedOutcome
from fusee.testing.world.seeds import stream
from sim.cluster.trial_outcome import outcome_of
from sim.deploys.builds import BAD_BUILDS, HARMLESS
from sim.deploys.trial import ENDINGS, FAULTS, MODES, DeployTrial, Plan
from sim.tracebacks import portable_tracebacks

NAME: Final = "deploys"
FAMILIES: Final = FAULTS
MARKS: Final = (*(f"checking:{fault}" for fault in FAULTS), "served-as-last")


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()


def plan_of(seed: int, without: frozenset[str] = frozenset()) -> Plan:
    """Draw the choices of a seed."""
    random = stream(seed, "plan")
    fault = random.choice(FAULTS)
    return Plan(
        mode=random.choice((MODES[0], *MODES)),
        build=random.choice((HARMLESS, HARMLESS, *BAD_BUILDS)),
        fault="" if fault in without else fault,
        delay_s=random.choice((0.005, 0.02, 0.15)) * random.random(),
        deployed=random.randint(1, 2),
        is_next=random.random() < 0.7,
        is_encrypted=random.random() < 0.5,
        format_level=random.choice((NEWEST_LEVEL, NEWEST_LEVEL - 1)),
        ending=random.choice(ENDINGS),
    )


@portable_tracebacks()
def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    plan = plan_of(seed, (options or Options()).without)
    trial = DeployTrial(seed, plan)
    return outcome_of(seed, trial.group, trial.play(), plan)
