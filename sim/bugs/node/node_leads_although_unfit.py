DESCRIPTION = (
    "An elected replica whose loop is known to be blocked does not hand over at once (GN-21)."
)
MODULE = "fusee.node.handover_policy"
FRAGMENT = "self._state.is_unfit and self._good_successor() is not None"
INSTEAD = "False"
LEVEL = "health"
SCENARIO = "a_blocked_replica_is_chosen_last"
EQUIVALENT = "It hands over seconds later, when its loop has also missed the election."
