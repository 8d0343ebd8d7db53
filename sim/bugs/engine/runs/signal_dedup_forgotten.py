DESCRIPTION = "The IDs of signals that were already read are forgotten in a recovery."
MODULE = "fusee.engine.runs.run_state"
FRAGMENT = """\
        self.ids[record.signal_id] = record
"""
INSTEAD = """\
        if unread:
            self.ids[record.signal_id] = record
"""
LEVEL = "full"
SCENARIO = "signals_are_taken_once"
