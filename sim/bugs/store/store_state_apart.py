DESCRIPTION = "A store says where it is after the transaction that brought it there."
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
