"""Deliberate bugs in `fusee.record`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="later_marks_skipped",
        description="A backup skips record group marks that only a later release knows (K-4).",
        module="fusee.record.group",
        fragment="    marks: Annotated[int, msgspec.Meta(ge=0, le=MARKS_MAX)]\n",
        instead="    marks: int\n",
        level="cluster",
        scenario="later_kinds_stop_a_backup",
    ),
)
