DESCRIPTION = "A deposed primary may keep acting for T_quorum (GN-4)."
MODULE = "fusee.node.group_node"
FRAGMENT = """\
        self.may_act = NO_RIGHT_TO_ACT
        self.handover_policy.target = None
"""
INSTEAD = """\
        self.handover_policy.target = None
"""
LEVEL = "node"
SCENARIO = "the_right_to_act_ends_with_the_reign"
