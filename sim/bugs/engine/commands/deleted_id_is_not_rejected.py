DESCRIPTION = "A start that rejects any reuse takes the ID of a deleted run (ID-5)."
MODULE = "fusee.engine.commands.reuse"
FRAGMENT = '    if reuse == "reject":'
INSTEAD = "    if False:"
LEVEL = "model"
SCENARIO = "a_deleted_run_is_not_started_again"
