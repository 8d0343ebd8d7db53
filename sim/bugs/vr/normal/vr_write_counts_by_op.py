DESCRIPTION = "A late write completion marks whichever batch now has its op as durable (S-4, B-2)."
MODULE = "fusee.vr.log_write"
FRAGMENT = "log_gen == state.log_gen and entry is not None and entry.hash == batch.hash:"
INSTEAD = "entry is not None:"
LEVEL = "protocol"
SCENARIO = "late_writes_count_for_their_batch"
FAILURE = (
    "A write completes after its batch has been replaced, and marks the replacement as durable."
)
