DESCRIPTION = "A member that follows a new primary still takes batches of the old one (V-2)."
MODULE = "fusee.vr.backup"
FRAGMENT = '''\
    """Handle a Prepare if this replica is a backup in status normal in the message's view."""
    if message.view != state.view or not'''
INSTEAD = '''\
    """Handle a Prepare if this replica is a backup in status normal in the message's view."""
    if not'''
LEVEL = "protocol"
SCENARIO = "old_primaries_order_nothing"
