DESCRIPTION = (
    "A replica that is elected while it drains its pools leads until `drain` is over (RP-15)."
)
MODULE = "fusee.runtime.backends.roles"
FRAGMENT = "if self._is_closing and not self.roles.leads:"
INSTEAD = "if False:"
LEVEL = "pools_cluster"
SCENARIO = "a_draining_replica_does_not_keep_the_lead"
