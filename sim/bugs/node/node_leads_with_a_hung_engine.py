DESCRIPTION = "A primary whose application hangs keeps leading (PG-6)."
MODULE = "fusee.node.engine_monitor"
FRAGMENT = 'text if is_overdue else ""'
INSTEAD = '""'
LEVEL = "progress"
SCENARIO = "a_hung_primary_hands_over"
