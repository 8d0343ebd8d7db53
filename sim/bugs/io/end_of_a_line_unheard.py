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
SCENARIO = "waiters_survive_a_broken_connection"
