DESCRIPTION = "A retention mark deletes by the time of the previous batch (RS-9)."
MODULE = "fusee.store.database"
FRAGMENT = """\
                fold.add((mark,))
                fold = Fold(self._delete_old(self._write(fold), Expired.of(mark)), self.pause)
"""
INSTEAD = """\
                before = Expired(fold.state.ts_us)
                fold = Fold(self._delete_old(self._write(fold), before), self.pause)
                fold.add((mark,))
"""
LEVEL = "cluster"
SCENARIO = "all_replicas_delete_expired_runs"
