DESCRIPTION = (
    "A batch that this log has trimmed is treated as different from the new view's (C-10)."
)
MODULE = "fusee.vr.log_install"
FRAGMENT = "        if link.op <= state.commit_op and mine is not None and mine != link.hash:"
INSTEAD = "        if link.op <= state.commit_op and mine != link.hash:"
LEVEL = "protocol"
SCENARIO = "forgotten_is_not_different"
FAILURE = "A member has trimmed a batch, and sees a conflict when another member names it."
