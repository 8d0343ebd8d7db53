"""Deliberate bugs in `fusee.admin`."""

from sim.bugs import Bug

BUGS = (
    Bug(
        name="failover_chooses_less_code",
        description="A planned failover may choose a replica that lacks code (AD-22).",
        module="fusee.admin.status.candidates",
        fragment="len(replica.missing_code), *lag",
        instead="0, *lag",
        level="health",
        scenario="the_successor_has_the_code",
    ),
    Bug(
        name="failover_chooses_the_unfit",
        description="A planned failover may choose a replica whose engine cannot lead (AD-20).",
        module="fusee.admin.status.candidates",
        fragment="    elif obstacle:",
        instead="    elif False:",
        level="health",
        scenario="a_blocked_backup_is_not_healthy",
    ),
    Bug(
        name="rollback_is_refused",
        description="A replica that lacks code is no successor, so a rollback cannot end (AD-22).",
        module="fusee.admin.status.candidates",
        fragment="    elif replica.write_obstacle:",
        instead="    elif replica.write_obstacle or replica.missing_code:",
        level="health",
        scenario="the_successor_has_the_code",
    ),
    Bug(
        name="successor_lacks_the_key_in_use",
        description="A planned failover may choose a replica that lacks the key in use (AD-20).",
        module="fusee.admin.status.candidates",
        fragment="key_in_use in replica.key_ids and replica.key_id",
        instead="replica.key_id",
        level="health",
        scenario="the_successor_has_the_key_in_use",
    ),
    Bug(
        name="successor_may_not_use_its_key",
        description="A planned failover may choose a replica that is not allowed to encrypt (AD-20).",
        module="fusee.admin.status.candidates",
        fragment=" and replica.key_id):",
        instead="):",
        level="health",
        scenario="the_successor_may_use_its_key",
    ),
    Bug(
        name="status_ignores_other_settings",
        description="The status does not compare the settings of the replicas (AD-21).",
        module="fusee.admin.status.takeover",
        fragment="if said.settings is not None}",
        instead="if said.is_leading}",
        level="health",
        scenario="other_settings_and_code_are_not_healthy",
    ),
)
