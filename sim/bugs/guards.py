"""Deliberate bugs in `fusee.guards`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="random_value_is_used",
        description="Workflow code goes on with a random value (GD-1).",
        module="fusee.guards.findings",
        fragment="if is_ignored(frames, rule) or reaches_only_log(frames):",
        instead="if True:",
        level="full",
        scenario="a_random_value_reaches_no_step",
        equivalent="The workloads of random seeds have no such mistake.",
    ),
)
