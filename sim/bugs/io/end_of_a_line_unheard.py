DESCRIPTION = (
    "An application hears of the end of a connection only when something else is said to it."
)
MODULE = "fusee.io.net.rpc"
FRAGMENT = """\
        channel.has_ended = True
        self._up.ring()
"""
INSTEAD = """\
        channel.has_ended = True
"""
LEVEL = "cluster"
SCENARIO = "waiters_hear_that_their_line_is_gone"
