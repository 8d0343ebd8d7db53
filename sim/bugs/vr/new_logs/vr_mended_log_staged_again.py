DESCRIPTION = (
    "A member waits for batches that it already has, because an earlier one was damaged (I-6)."
)
MODULE = "fusee.vr.log_stage"
FRAGMENT = """\
        staged = state.staged = StagedRange(own, own)
        job.base = own
"""
INSTEAD = """\
        pass
"""
LEVEL = "protocol"
SCENARIO = "staging_skips_repaired_batches"
