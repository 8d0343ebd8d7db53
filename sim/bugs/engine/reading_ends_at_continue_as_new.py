DESCRIPTION = "Reading ends with a run that continues as new (IT-9)."
MODULE = "fusee.engine.streams.read"
FRAGMENT = (
    "if status != Status.CONTINUED and not _is_chain(table, workflow_id, ordinal, ordinal + 1):"
)
INSTEAD = (
    "if status == Status.CONTINUED or not _is_chain(table, workflow_id, ordinal, ordinal + 1):"
)
LEVEL = "streams"
SCENARIO = "readers_resume_from_offsets"
