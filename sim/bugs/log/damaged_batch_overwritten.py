DESCRIPTION = "What follows a damaged last batch is written over it (S-15, B-4)."
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
        self._offset += size_bytes
"""
INSTEAD = """\
        self._offset += 0 if body is None else size_bytes
"""
LEVEL = "group"
SCENARIO = "damage_is_never_overwritten"
