"""Deliberate bugs in `fusee.embed`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="reading_ends_at_continue_as_new",
        description="Reading ends with a run that continues as new (IT-9).",
        module="fusee.embed.streams",
        fragment="self._request = None if page.status else request.after_page(page)",
        instead="self._request = None if page.status or page.ordinal > 1 else request.after_page(page)",
        level="streams",
        scenario="readers_resume_from_offsets",
    ),
)
