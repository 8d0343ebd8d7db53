DESCRIPTION = "A member reports a checkpoint that it has not finished installing (C-5)."
MODULE = "fusee.vr.backup"
FRAGMENT = "        checkpoint=state.checkpoints.own,\n"
INSTEAD = """\
        checkpoint=(
            state.checkpoints.fetch.checkpoint
            if state.checkpoints.fetch
            else state.checkpoints.own
        ),
"""
LEVEL = "protocol"
SCENARIO = "unfinished_checkpoints_do_not_count"
