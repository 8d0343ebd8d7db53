DESCRIPTION = "A primary acknowledges heartbeats without asking a quorum (SV-13)."
MODULE = "fusee.server.reign"
FRAGMENT = """\
        if self._confirm is None:
            self._acknowledge(waiting, True)
"""
INSTEAD = """\
        if waiting:
            self._acknowledge(waiting, True)
"""
LEVEL = "server"
SCENARIO = "a_deposed_server_renews_no_lease"
