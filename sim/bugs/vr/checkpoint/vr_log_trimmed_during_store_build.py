DESCRIPTION = (
    "The log after a checkpoint is trimmed while a member still builds its store from it (C-16)."
)
MODULE = "fusee.vr.checkpoint.quorum_checkpoints"
FRAGMENT = "        is_awaited = (known.is_awaited or known.was_awaited) and not state.is_full"
INSTEAD = "        is_awaited = False"
LEVEL = "protocol"
SCENARIO = "logs_are_kept_during_a_store_build"
