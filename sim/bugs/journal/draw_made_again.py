DESCRIPTION = "A replay draws new random values instead of using the recorded ones."
MODULE = "fusee.journal.machine"
FRAGMENT = '        record = cast("ImmediateT", history.scheduled[position])'
INSTEAD = "        pass"
LEVEL = "full"
SCENARIO = "draws_are_made_once"
