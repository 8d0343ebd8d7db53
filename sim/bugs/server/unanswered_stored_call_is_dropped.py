DESCRIPTION = "A stored call is deleted although its worker was lost before it answered (SQ-2)."
MODULE = "fusee.server.stored_calls"
FRAGMENT = "self._add_ready(call.workflow_id)  # For the next tick."
INSTEAD = 'self._end(call, "")'
LEVEL = "server"
SCENARIO = "stored_calls_take_effect_in_order"
