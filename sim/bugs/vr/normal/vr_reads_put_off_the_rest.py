DESCRIPTION = (
    "A heartbeat for a read postpones the regular heartbeat and its periodic work (H-1, N-13)."
)
MODULE = "fusee.vr.commit"
FRAGMENT = "    message = Commit(\n"
INSTEAD = "    state.beat_ns = now_ns\n    message = Commit(\n"
LEVEL = "protocol"
SCENARIO = "reads_put_off_no_repair"
