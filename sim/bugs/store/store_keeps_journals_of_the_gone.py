DESCRIPTION = "An expired run's row is deleted, but the rest of its journal is not."
MODULE = "fusee.store.rows"
FRAGMENT = 'for table in ("runs", "chunks"):'
INSTEAD = 'for table in ("runs",):'
LEVEL = "store"
SCENARIO = "nothing_is_left_of_deleted_runs"
