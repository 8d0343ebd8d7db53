DESCRIPTION = "Any activity of a primary renews its right to act, not only a quorum's reply (GN-4)."
MODULE = "fusee.node.group_node"
FRAGMENT = """\
        self.may_act = (reign, quorum_ns(state) + state.quorum_ns)
        # Read the clock last"""
INSTEAD = """\
        self.may_act = (reign, self._clock.monotonic_ns() + state.quorum_ns)
        # Read the clock last"""
LEVEL = "node"
SCENARIO = "the_right_to_act_outlives_nothing"
FAILURE = "A lease outlives a handover, a restart or a suspension. Fusee's only lease is the right to act; `tla/ReadLease.tla` models what a read lease would need."
