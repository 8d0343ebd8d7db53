DESCRIPTION = (
    "The engine drops a run when its deletion is appended, and cannot restore it if that is undone."
)
MODULE = "fusee.engine.commands.delete"
FRAGMENT = "    core.gate.when(ticket, _is_committed, (core, run, is_successor))"
INSTEAD = "    _is_committed((core, run, is_successor))"
LEVEL = "full"
SCENARIO = "deletions_belong_to_their_reign"
