DESCRIPTION = (
    "A restarted replica offers no checkpoint beyond the commit position of its log (C-14)."
)
MODULE = "fusee.vr.checkpoint.serve"
FRAGMENT = "<= state.durable_op"
INSTEAD = "<= state.whole_op"
LEVEL = "cluster"
SCENARIO = "a_checkpoint_needs_no_view"
