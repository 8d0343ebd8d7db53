DESCRIPTION = "A grant is sent before its record, and the earlier appends, are committed (SV-4)."
MODULE = "fusee.server.leases"
FRAGMENT = """\
        self._core.gate.when(ticket, self._send_grants, grants)
        self._is_recorded = True
"""
INSTEAD = """\
        self._is_recorded = True
        self._send_grants(grants)
"""
LEVEL = "server"
SCENARIO = "a_failover_runs_no_step_twice"
