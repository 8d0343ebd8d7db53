DESCRIPTION = (
    "A checkpoint waits until a quorum confirms again that its batches are committed (C-14)."
)
MODULE = "fusee.vr.checkpoint.quorum_checkpoints"
FRAGMENT = "        set_commit(state, known.made.op)\n"
INSTEAD = "        pass\n"
LEVEL = "cluster"
SCENARIO = "a_lone_backup_believes_its_store"
