"""The commands that run the simulator and the TLA+ models."""

from ci.commands.python import run_pure
from ci.commands.shell import FAST_PYTEST, FAST_PYTHON, PYTHON, in_order


def campaigns(*options: str) -> str:
    """Return a command that runs a campaign for each text: a level, and its further options."""
    # The limit only ends a hang, so a slow machine must not reach it.
    swarm = f"{FAST_PYTHON} -m sim.swarm --seed-seconds ${{SEED_SECONDS:-600}}"
    return in_order(*(f"{swarm} --level {text}" for text in options))


def _fresh(minutes_by_level: dict[str, float]) -> str:
    return campaigns(
        *(
            f"{level} --seeds fresh --minutes {minutes}"
            for level, minutes in minutes_by_level.items()
        )
    )


SCENARIOS = f"{FAST_PYTEST} -m 'not slow' tests/sim"
BUGS = f"{FAST_PYTEST} -m slow tests/sim/test_bugs.py"
SLOW = in_order(
    run_pure("(slow or real) and not manual"),
    f"{FAST_PYTEST} -m slow tests/sim --ignore tests/sim/test_bugs.py",
)

# A range that does not start at 0 continues the seeds that the level's tests in tests/sim run.
GROUP_SEEDS = campaigns(
    "protocol --seeds 120:800",
    "node --seeds 40:700",
    "group --seeds 60:300",
    "cluster --seeds 8:70",
    "server --seeds 4:20",
    "model --mode server --seeds 4:16",
)
FEATURE_SEEDS = campaigns(
    "health --seeds 0:20",
    "schedules --seeds 0:30",
    "schedules --mode group --seeds 0:8",
    "clocks --seeds 0:4",
    "queues --seeds 0:12",
    "queues --mode group --seeds 0:3",
    "queues --mode server --seeds 0:6",
    "model --seeds 30:150",
    "model --mode group --seeds 0:30",
    "database --seeds 4:24",
    "database --mode group --seeds 4:12",
    "database --mode server --seeds 4:12",
    "streams --seeds 0:6",
    "streams --mode group --seeds 0:3",
    "streams --mode server --seeds 0:4",
    "deploys --seeds 4:12",
    "progress --seeds 2:20",
)

FRESH_SEEDS = _fresh({"byte": 1, "full": 1, "store": 0.5})
FRESH_GROUPS = _fresh(
    dict.fromkeys(
        ("protocol", "node", "group", "cluster", "members", "server", "model --mode server"), 5
    )
)
FRESH_MODEL = _fresh({"model": 8, "model --mode group": 6, "model --mode server": 6})
FRESH_FILES = _fresh({"files": 2, "full --workload files": 4, "cluster --workload files": 4})
"""Needs a Python that is linked to libsqlite3."""

TLA = in_order(f"{PYTHON} -m tla.check $MODELS", f"{PYTHON} -m tla.traces --seeds 0:8")
TLA_NIGHTLY = in_order(
    f"{PYTHON} -m tla.traces --seeds 0:2000", f"{PYTHON} -m tla.check --nightly $MODELS"
)
