DESCRIPTION = "The log view is durable before the log it vouches for (I-2)."
MODULE = "fusee.vr.log_install"
FRAGMENT = "    batches = tuple(body for link"
INSTEAD = """\
    state.log_view, state.vouch = View(job.view), job.start
    save(state, ready)
    batches = tuple(body for link"""
LEVEL = "protocol"
SCENARIO = "a_log_view_follows_its_log"
FAILURE = "The superblock records the new log view before the log is written. After a crash between the two, an empty log wins the view change."
