DESCRIPTION = "A store saves its position in a separate, later transaction."
MODULE = "fusee.store.database"
FRAGMENT = """\
            execute(_WRITE_STATE, (_encode(state), checksum_of(digest_of(state)), self._file_op))
            execute("COMMIT")
"""
INSTEAD = """\
            execute("COMMIT")
            execute(_WRITE_STATE, (_encode(state), checksum_of(digest_of(state)), self._file_op))
"""
LEVEL = "store"
SCENARIO = "a_store_is_whole_after_every_statement"
