DESCRIPTION = (
    "A record group that changes search attributes is not marked, so the run store skips it."
)
MODULE = "fusee.journal.machine"
FRAGMENT = "            self.marks |= record.marks"
INSTEAD = "            self.marks = 0"
LEVEL = "full"
SCENARIO = "lists_hold_what_was_acknowledged"
