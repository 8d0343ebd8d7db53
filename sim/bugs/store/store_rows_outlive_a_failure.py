DESCRIPTION = "Rows that a failed transaction has changed are taken for those in the store."
MODULE = "fusee.store.database"
FRAGMENT = """\
            self._hot.clear()
"""
INSTEAD = ""
LEVEL = "store"
SCENARIO = "a_full_disk_leaves_no_trace_in_a_store"
