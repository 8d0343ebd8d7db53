DESCRIPTION = (
    "After a failover a timer fires as soon as its run is back, before earlier ones of others."
)
MODULE = "fusee.engine.residency.takeover"
FRAGMENT = "        if key.due_us > self._led_at_us:"
INSTEAD = "        if key.due_us:"
LEVEL = "cluster"
SCENARIO = "overdue_timers_fire_in_order"
