DESCRIPTION = "A replay draws anew what is by chance."
MODULE = "fusee.journal.machine"
FRAGMENT = '        record = cast("ImmediateT", history.scheduled[position])'
INSTEAD = "        pass"
LEVEL = "full"
SCENARIO = "draws_are_made_once"
