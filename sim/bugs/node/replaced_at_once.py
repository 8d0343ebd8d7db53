DESCRIPTION = (
    "An operator is told that a replica is a member as soon as the change is requested (M-11)."
)
MODULE = "fusee.node.admin.reconfig"
FRAGMENT = "        self._node.change(members, done.set_result, level)\n"
INSTEAD = "        self._node.change(members, bool, level)\n        done.set_result(True)\n"
LEVEL = "cluster"
SCENARIO = "a_blank_replica_waits_for_its_operator"
