DESCRIPTION = "The store ignores a failed write-back, and trusts the next flush (RS-36)."
MODULE = "fusee.store.location"
FRAGMENT = 'raise WriteBackFailed(f"a flush of {self.name} failed: {error}") from error'
INSTEAD = "pass"
LEVEL = "files"
SCENARIO = "a_failed_write_back_loses_nothing"
