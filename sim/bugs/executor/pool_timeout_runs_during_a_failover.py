DESCRIPTION = (
    "The `pool_timeout` of an inherited step begins while the broker withholds it (RP-19)."
)
MODULE = "fusee.executor.pools"
FRAGMENT = "is_timed = call.pool_timeout_s and not self._is_new(remote)"
INSTEAD = "is_timed = False"
LEVEL = "pools_cluster"
SCENARIO = "pool_timeout_excludes_a_failover"
