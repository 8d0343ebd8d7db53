DESCRIPTION = (
    "A checkpoint is installed while the superblock write for the previous one is in flight (C-7)."
)
MODULE = "fusee.vr.checkpoint.fetch"
FRAGMENT = "    if keeping is not None and keeping.is_fetched:\n"
INSTEAD = "    if False:\n"
LEVEL = "protocol"
SCENARIO = "one_checkpoint_is_taken_at_a_time"
