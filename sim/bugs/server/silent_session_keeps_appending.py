DESCRIPTION = "A silent worker's shards move, but its session may still append to them (SV-2)."
MODULE = "fusee.server.coordinator"
FRAGMENT = """\
            elif (end := self._timeout_of(session, now_ns)) is not None:
                self._end(session, end)
"""
INSTEAD = """\
            elif self._timeout_of(session, now_ns) is not None and not session.is_leaving:
                leases, session.leases = session.leases, {}
                self.reign.leases.leave(session)
                session.leases = leases
"""
LEVEL = "server"
SCENARIO = "a_paused_worker_is_fenced"
