DESCRIPTION = (
    "A log that is kept for a lagging replica is not trimmed when the disk is full (C-16)."
)
MODULE = "fusee.vr.checkpoint.quorum_checkpoints"
FRAGMENT = " or (known.has_more and state.is_full):"
INSTEAD = ":"
LEVEL = "protocol"
SCENARIO = "full_disks_trim_at_once"
