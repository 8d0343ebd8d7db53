DESCRIPTION = (
    "An engine that is slow to listen never hears of the last commits of its reign (GN-3)."
)
MODULE = "fusee.node.replicated_commit_log"
FRAGMENT = "        for reached in (snapshot.before, snapshot.reached):\n"
INSTEAD = "        for reached in (snapshot.reached,):\n"
LEVEL = "node"
SCENARIO = "commits_are_told_before_the_role"
