DESCRIPTION = (
    "A log whose end is in doubt continues in the next segment without overwriting that end (S-13)."
)
MODULE = "fusee.io.wal.standalone"
FRAGMENT = "            if writer.would_skip_uncertain_frame:"
INSTEAD = "            if writer.would_skip_uncertain_frame and False:"
LEVEL = "byte"
SCENARIO = "doubts_are_not_left_behind"
