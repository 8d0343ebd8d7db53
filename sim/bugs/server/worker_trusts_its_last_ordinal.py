DESCRIPTION = (
    "A worker does not expect that another fleet has used an ID since its last call (FL-3)."
)
MODULE = "fusee.worker.routed_calls"
FRAGMENT = "            self._local.core.table.forget_ended(call.workflow_id, last_ordinal)\n"
INSTEAD = ""
LEVEL = "fleets_server"
SCENARIO = "an_id_has_one_fleet"
