DESCRIPTION = "The completion of a seal's write is treated as the completion of a batch."
MODULE = "fusee.node.local_node"
FRAGMENT = """\
        if not self.storage.submit_seal(durable_op, self._sealed):
"""
INSTEAD = """\
        self._writing_op = OpNumber(durable_op + 1)
        if not self.storage.submit_seal(durable_op, self._written):
"""
LEVEL = "full"
SCENARIO = "idle_logs_are_sealed"
