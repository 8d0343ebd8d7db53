DESCRIPTION = "Rows that a failed transaction changed are treated as stored."
MODULE = "fusee.store.database"
FRAGMENT = """\
            self._hot.clear()
"""
INSTEAD = ""
LEVEL = "store"
SCENARIO = "a_full_disk_leaves_no_trace_in_a_store"
