DESCRIPTION = (
    "Nobody tells the engine that its quorum is back, and what waits for that goes on waiting."
)
MODULE = "fusee.node.replicated_commit_log"
FRAGMENT = "snapshot.is_halted != before.is_halted or snapshot.renewals != before.renewals:"
INSTEAD = "snapshot.is_halted and not before.is_halted:"
LEVEL = "cluster"
SCENARIO = "work_goes_on_when_the_quorum_returns"
