DESCRIPTION = "A revoked shard is granted again before its owner has released it (SV-2, SV-6)."
MODULE = "fusee.server.leases"
FRAGMENT = """\
        lease.session.send(Revoke(shard, lease.number, timing.grace_ns // 1_000_000))
"""
INSTEAD = """\
        lease.session.send(Revoke(shard, lease.number, timing.grace_ns // 1_000_000))
        self._free(lease)
"""
LEVEL = "server"
SCENARIO = "a_planned_move_lets_steps_finish"
