DESCRIPTION = (
    "An engine that believes it is primary answers reads without confirming with a quorum."
)
MODULE = "fusee.client.local"
FRAGMENT = "        if self._confirm is None:"
INSTEAD = "        if self._confirm is None or self.core.gate.committed:"
LEVEL = "cluster"
SCENARIO = "an_engine_without_a_quorum_is_silent"
