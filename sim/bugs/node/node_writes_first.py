DESCRIPTION = "The primary begins its own write before it ships the batch (N-1)."
MODULE = "fusee.node.group_node"
FRAGMENT = """\
        for slot, message in ready.messages:
            self._transport.send(slot, message)
        if not ready.is_routine:
            self._carry_out_rest(ready)
        elif ready.write is not None:
            self._submit(ready.write)
"""
INSTEAD = """\
        if not ready.is_routine:
            self._carry_out_rest(ready)
        elif ready.write is not None:
            self._submit(ready.write)
        for slot, message in ready.messages:
            self._transport.send(slot, message)
"""
LEVEL = "node"
SCENARIO = "batches_are_sent_before_they_are_written"
