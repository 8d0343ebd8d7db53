DESCRIPTION = (
    "A closing worker borrows a shard with an outcome for a run that has left its fleet (FL-6)."
)
MODULE = "fusee.server.leases"
FRAGMENT = "if is_free and not self._has_foreign_stragglers(session, shard):"
INSTEAD = "if is_free:"
LEVEL = "fleets_server"
SCENARIO = "the_last_worker_has_outcomes_of_two_fleets"
