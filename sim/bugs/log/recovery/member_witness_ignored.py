DESCRIPTION = "A stale unit ends a replica's log, although later frames prove that it was durable."
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
            if not proves or begins_write(envelope) or envelope.durable_op >= first_op:
"""
INSTEAD = """\
            if not proves:
"""
LEVEL = "group"
SCENARIO = "lost_writes_are_damage"
