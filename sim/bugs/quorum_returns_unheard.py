DESCRIPTION = (
    "Nobody tells the engine that its quorum is back, and what waits for that goes on waiting."
)
MODULE = "fusee.node.seat"
FRAGMENT = """\
before.renewals:
            self.weigh()
            self._on_room()
"""
INSTEAD = """\
before.renewals:
            self.weigh()
"""
LEVEL = "cluster"
SCENARIO = "work_goes_on_when_the_quorum_returns"
