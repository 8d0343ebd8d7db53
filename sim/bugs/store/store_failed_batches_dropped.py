DESCRIPTION = "The batches of a failed transaction are not applied any more."
MODULE = "fusee.store.applier"
FRAGMENT = """\
        self._taken_op -= len(done.batches)
        self._put_back(done.batches)
"""
INSTEAD = ""
LEVEL = "store"
SCENARIO = "a_full_disk_leaves_no_trace_in_a_store"
