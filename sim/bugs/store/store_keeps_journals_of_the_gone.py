DESCRIPTION = "The row of an old run is deleted, and the rest of its journal is not."
MODULE = "fusee.store.rows"
FRAGMENT = 'for table in ("runs", "chunks"):'
INSTEAD = 'for table in ("runs",):'
LEVEL = "store"
SCENARIO = "nothing_is_left_of_deleted_runs"
