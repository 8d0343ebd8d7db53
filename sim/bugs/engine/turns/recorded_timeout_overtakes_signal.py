DESCRIPTION = (
    "A run that leaves memory records a timeout that fired after its signal had come (SG-4)."
)
MODULE = "fusee.engine.turns.inbox"
FRAGMENT = "            is_behind = True\n"
INSTEAD = "            pass\n"
LEVEL = "model"
SCENARIO = "a_signal_in_time_beats_its_timeout"
