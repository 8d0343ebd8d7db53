"""Deliberate bugs in `fusee.replay`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="verdict_quotes_encrypted_data",
        description="A fault's text is not hidden although payloads are encrypted (DC-4).",
        module="fusee.replay.deploy_check",
        fragment="_without_data(held, source) if is_secret else held.text",
        instead="held.text",
        level="deploys",
        scenario="a_bad_build_serves_as_the_last",
    ),
)
