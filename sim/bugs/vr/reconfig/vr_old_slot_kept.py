DESCRIPTION = "A member of a group that has shrunk keeps its old slot (M-14)."
MODULE = "fusee.vr.reconfig.epochs"
FRAGMENT = "    state.slot = table.place_of(state.incarnation, state.slot)\n"
INSTEAD = """\
    place = table.place_of(state.incarnation, state.slot)
    if state.slot >= len(before.members) or place >= state.member_count:
        state.slot = place
"""
LEVEL = "protocol"
SCENARIO = "five_members_become_three"
