DESCRIPTION = "A membership request stays in force after its operator has stopped waiting (M-12)."
MODULE = "fusee.vr.reconfig.learners"
FRAGMENT = (
    "    if state.wish is not None and state.wish.members == members and state.ending is None:\n"
)
INSTEAD = "    if False:\n"
LEVEL = "protocol"
SCENARIO = "a_late_learner_does_not_join"
