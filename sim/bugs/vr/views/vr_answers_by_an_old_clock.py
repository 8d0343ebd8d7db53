DESCRIPTION = (
    "A backup replies to its new primary with the timestamp of the old primary's heartbeat."
)
MODULE = "fusee.vr.view_change"
FRAGMENT = "    state.echo_ns = 0  # It was a time on the previous primary's clock.\n"
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "old_answers_are_to_an_old_clock"
