DESCRIPTION = "A signal that is sent again after its run was continued is read a second time."
MODULE = "fusee.engine.ops.continue_as_new"
FRAGMENT = "    known = _known_after(core, run, set(numbers))"
INSTEAD = '    known = b""'
LEVEL = "full"
SCENARIO = "runs_continue_without_a_gap"
