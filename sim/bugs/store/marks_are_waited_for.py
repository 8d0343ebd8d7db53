DESCRIPTION = (
    "A checkpoint that another replica needs is made at a mark, if ever there is one (C-14)."
)
MODULE = "fusee.store.applier"
FRAGMENT = "MARK_S = 5.0"
INSTEAD = "MARK_S = 5e8"
LEVEL = "cluster"
SCENARIO = "a_checkpoint_needs_no_quorum"
