DESCRIPTION = (
    "A replica's store applies batches that are durable on others but not on its own disk (C-2)."
)
MODULE = "fusee.engine.roles"
FRAGMENT = "min(known_op, self._log.whole_op)"
INSTEAD = "known_op"
LEVEL = "cluster"
SCENARIO = "a_store_waits_for_its_own_disk"
