DESCRIPTION = "That a store could not be given its WAL is not heard."
MODULE = "fusee.store.validation"
FRAGMENT = '{mode}").fetchall()'
INSTEAD = '{mode}")'
LEVEL = "files"
SCENARIO = "a_store_has_a_wal_or_is_refused"
