DESCRIPTION = (
    "After a failed flush, the next process uses the WAL as the page cache shows it (RS-29)."
)
MODULE = "fusee.store.validation"
FRAGMENT = "place.renew_wal()"
INSTEAD = "pass"
LEVEL = "files"
SCENARIO = "no_savepoint_stands_on_what_a_flush_has_lost"
