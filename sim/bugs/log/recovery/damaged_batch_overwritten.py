DESCRIPTION = "The next write overwrites a damaged last batch (S-15, B-4)."
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
        self._offset += size_bytes
"""
INSTEAD = """\
        self._offset += 0 if body is None else size_bytes
"""
LEVEL = "group"
SCENARIO = "damage_is_never_overwritten"
FAILURE = "The next write overwrites a damaged batch and is torn, so it looks as if nothing had ever been written there."
