DESCRIPTION = (
    "A group that changes search attributes does not say so, and the run store passes over it."
)
MODULE = "fusee.journal.machine"
FRAGMENT = "            self.marks |= record.marks"
INSTEAD = "            self.marks = 0"
LEVEL = "full"
SCENARIO = "lists_hold_what_was_acknowledged"
