DESCRIPTION = (
    "A key that only a peer has is a problem even if nothing uses it: a false alarm (EN-21)."
)
MODULE = "fusee.runtime.takeover_check"
FRAGMENT = "if needed := keys.lacked.intersection(key_ids_of(table, run)):"
INSTEAD = "if needed := keys.lacked:"
LEVEL = "health"
SCENARIO = "an_old_key_is_needed_while_runs_use_it"
