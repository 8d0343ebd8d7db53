DESCRIPTION = "A member waits for batches that it has itself, since one before them was damaged."
MODULE = "fusee.vr.log_stage"
FRAGMENT = """\
        staged = state.staged = StagedRange(own, own)
        job.base = own
"""
INSTEAD = """\
        pass
"""
LEVEL = "protocol"
SCENARIO = "staging_goes_on_behind_what_was_mended"
