DESCRIPTION = "A signal that lets an earlier update go first moves to the end of the inbox (SG-4)."
MODULE = "fusee.engine.ops.wait"
FRAGMENT = (
    "            run.inbox.remove(UPDATE_TURN)\n"
    "            run.inbox.insert(0, name)\n"
    "            run.inbox.insert(0, UPDATE_TURN)\n"
)
INSTEAD = "            run.inbox.append(name)\n"
LEVEL = "model"
SCENARIO = "a_signal_in_time_beats_its_timeout"
