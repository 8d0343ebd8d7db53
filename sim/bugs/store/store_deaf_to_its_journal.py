DESCRIPTION = "A failure to switch a store to WAL mode is ignored."
MODULE = "fusee.store.validation"
FRAGMENT = '{mode}").fetchall()'
INSTEAD = '{mode}")'
LEVEL = "files"
SCENARIO = "a_store_has_a_wal_or_is_refused"
