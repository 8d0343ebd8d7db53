"""Deliberate bugs in `fusee.cli`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="replaced_before_the_epoch_begins",
        description="A replacement is called done while the group may still need the old member (M-6).",
        module="fusee.cli.cluster.replace",
        fragment="    await wait_for_primary(target, (address,), epoch, deadline + grace.extra_s)\n",
        instead="",
        level="cluster",
        scenario="the_replaced_may_go_when_it_is_done",
    ),
)
