DESCRIPTION = (
    "A step waits on after its `pool_timeout`, so no workflow learns of a lost pool (RP-19)."
)
MODULE = "fusee.executor.pools"
FRAGMENT = "        elif remote.is_overdue:"
INSTEAD = "        elif False:"
LEVEL = "pools_server"
SCENARIO = "a_lost_private_pool_reaches_the_workflow"
