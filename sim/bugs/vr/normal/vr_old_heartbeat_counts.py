DESCRIPTION = "A member replies to its primary with a heartbeat of the previous primary (Q-2)."
MODULE = "fusee.vr.backup"
FRAGMENT = '''\
    """Handle the primary's heartbeat: adopt its commit position and timeouts, then reply."""
    if message.view != state.view or not'''
INSTEAD = '''\
    """Handle the primary's heartbeat: adopt its commit position and timeouts, then reply."""
    if not'''
LEVEL = "protocol"
SCENARIO = "old_heartbeats_prove_nothing"
