DESCRIPTION = "A member that keeps requesting batches never requests a later view (V-2)."
MODULE = "fusee.vr.replica"
FRAGMENT = (
    "isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns))"
)
INSTEAD = "isinstance(message, Prepare | Commit) and may_ask(state, now_ns)"
LEVEL = "cluster"
SCENARIO = "a_learner_follows_into_the_next_view"
