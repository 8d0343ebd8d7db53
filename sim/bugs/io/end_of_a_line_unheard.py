DESCRIPTION = "The application learns of a closed connection only with the next message."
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
