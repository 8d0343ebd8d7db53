DESCRIPTION = (
    "A store that is built from chunks starts with a WAL, which a power cut brings back (RS-28)."
)
MODULE = "fusee.store.checkpoint.export"
FRAGMENT = "chunk.state, has_wal=False)\n"
INSTEAD = 'chunk.state)\n            set_journal(self._database.connection, "OFF")\n'
LEVEL = "files"
SCENARIO = "a_taken_store_is_whole_after_every_write"
