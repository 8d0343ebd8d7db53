"""The deploys level: does the deploy check keep a bad build from the runs, without an outage?

A seed gives one or two processes of a group, or of a server's workers, a good or a bad build. The
first replica may have to catch up or copy a store. During their checks, the seed ends the primary's
reign, restarts any processes, or takes the good ones away. In half of the seeds, both builds then
serve a pool whose step the new build has changed.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import fusee.replay.deploy_check  # noqa: F401  # pyright: ignore[reportUnusedImport]
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.testing.world.outcome import SeedOutcome
from fusee.testing.world.seeds import stream
from sim.cluster.trial_outcome import outcome_of
from sim.deploys.builds import BAD_BUILDS, CHECK_LIMIT_S, FAIL_ANY_SAMPLE, HARMLESS
from sim.deploys.trial import ARRIVALS, ENDINGS, FAULTS, MODES, DeployTrial, Plan
from sim.tracebacks import portable_tracebacks

NAME: Final = "deploys"
FAMILIES: Final = (*FAULTS, *ARRIVALS, "pool")
MARKS: Final = (
    *(f"checking:{fault}" for fault in FAULTS),
    *(f"arrival:{arrival}" for arrival in ARRIVALS),
    "served-as-last",
    "store-copied",
    "mixed-pool",
)
MACHINES_MAX: Final = 6


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()


def plan_of(seed: int, without: frozenset[str] = frozenset()) -> Plan:
    """Draw the choices of a seed."""
    random = stream(seed, "plan")
    fault = random.choice((*FAULTS, "subset", "subset"))
    mode = random.choice((MODES[0], *MODES))
    build = random.choice((HARMLESS, HARMLESS, *BAD_BUILDS))
    arrival = random.choice(("", "", "lag", *ARRIVALS))
    limit_s = random.choice((CHECK_LIMIT_S, 0.1))
    down_s = random.choice((0.05, 1.0, 10.0))
    subset = random.sample(range(MACHINES_MAX), random.randint(2, MACHINES_MAX))
    return Plan(
        mode=mode,
        build=build,
        fault="" if fault in without else fault,
        delay_s=random.choice((0.005, 0.02, 0.15, 3.0)) * random.random(),
        deployed=random.randint(1, 2),
        is_next=random.random() < 0.7,
        is_encrypted=random.random() < 0.5,
        format_level=random.choice((NEWEST_LEVEL, NEWEST_LEVEL, NEWEST_LEVEL - 1)),
        ending=random.choice(ENDINGS),
        arrival=arrival if mode == "group" and arrival not in without else "",
        limit_s=limit_s if build in FAIL_ANY_SAMPLE or build == HARMLESS else CHECK_LIMIT_S,
        subset=tuple((nth, down_s * random.random()) for nth in subset) * (fault == "subset"),
        uses_pool=random.random() < 0.5 and "pool" not in without,
    )


@portable_tracebacks()
def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    plan = plan_of(seed, (options or Options()).without)
    trial = DeployTrial(seed, plan)
    return outcome_of(seed, trial.group, trial.play(), plan)
