DESCRIPTION = "The WAL is copied into the database file without a flush."
MODULE = "fusee.store.database"
FRAGMENT = '            found = self.connection.execute("PRAGMA wal_'
INSTEAD = '            self.connection.execute("PRAGMA synchronous = OFF")\n            found = self.connection.execute("PRAGMA wal_'
LEVEL = "files"
SCENARIO = "a_store_is_whole_after_every_write"
