DESCRIPTION = "A failed disk operation is treated as done (GN-5, SD-6)."
MODULE = "fusee.node.group_node"
FRAGMENT = """\
        if error is not None:
            self.stop(error)
        elif self._is_working:"""
INSTEAD = "        if self._is_working:"
LEVEL = "node"
SCENARIO = "a_failed_duty_ends_its_node"
