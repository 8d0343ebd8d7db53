DESCRIPTION = "A duplicate StartView truncates batches that were acknowledged since (V-10)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
    if message.view != state.view or state.status is not ReplicaStatus.VIEW_CHANGE:
        return
    if state.job is not None:
        return  # A duplicate: the first StartView is being installed.
"""
INSTEAD = """\
    if message.view != state.view or state.job is not None or state.is_primary:
        return
    state.status = ReplicaStatus.VIEW_CHANGE
"""
LEVEL = "protocol"
SCENARIO = "a_view_starts_once"
FAILURE = "A duplicate StartView truncates what was acknowledged since the first one."
