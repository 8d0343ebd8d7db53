DESCRIPTION = "A primary starts its view while the view's log is still being written (V-7)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
    ready.install = Install(job.view, job.base, staged, batches, job.start, head, job.checkpoint)
"""
INSTEAD = """\
    ready.install = Install(job.view, job.base, staged, batches, job.start, head, job.checkpoint)
    if state.is_primary:
        _adopt(state, job, batches, ready)
"""
LEVEL = "protocol"
SCENARIO = "a_primary_holds_what_it_begins_with"
