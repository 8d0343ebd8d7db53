DESCRIPTION = (
    "Installing a checkpoint replaces the whole log, including the batches after it (C-6)."
)
MODULE = "fusee.vr.checkpoint.install"
FRAGMENT = """\
        known.keeping = ready.keep = Keep(checkpoint, known.floor_op, is_fetched=True)
    elif state.head_op < checkpoint.op:
        _restart_log_at(state, checkpoint, now_ns)
"""
INSTEAD = """\
        if not state.is_primary:
            _restart_log_at(state, checkpoint, now_ns)
"""
LEVEL = "protocol"
SCENARIO = "a_checkpoint_leaves_what_follows"
FAILURE = (
    "A member acknowledges batches and then installs an earlier checkpoint, with an empty log."
)
