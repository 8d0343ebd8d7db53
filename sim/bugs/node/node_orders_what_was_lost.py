DESCRIPTION = (
    "Record groups that were queued when a reign ended are ordered in the next one (GN-2)."
)
MODULE = "fusee.node.group_node"
FRAGMENT = """\
            self._next = replace(self._next, before=self._next.reached)
        self._tickets = Tickets()"""
INSTEAD = "            self._next = replace(self._next, before=self._next.reached)"
LEVEL = "node"
SCENARIO = "groups_of_a_lost_reign_are_void"
