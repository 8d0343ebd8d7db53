DESCRIPTION = "The server reports an append as committed when it has accepted it."
MODULE = "fusee.server.shared_log"
FRAGMENT = """\
        self._append(groups, decoded, changed, session)
"""
INSTEAD = """\
        self._append(groups, decoded, changed, None)
        session.send(Committed(session.appended, self._core.log.committed_op))
"""
LEVEL = "server"
SCENARIO = "a_failover_runs_no_step_twice"
