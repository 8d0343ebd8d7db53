DESCRIPTION = "A reset copies only the signals that the code had read (RE-2)."
MODULE = "fusee.journal.prefix"
FRAGMENT = 'return reapply != "none" or record.number in self._read'
INSTEAD = "return record.number in self._read"
LEVEL = "model"
SCENARIO = "a_reset_keeps_results_and_signals"
