DESCRIPTION = (
    "Any directory that was created for a slot considers itself that slot's member (M-10)."
)
MODULE = "fusee.vr.reconfig.members"
FRAGMENT = "            if member.incarnation == incarnation:\n"
INSTEAD = "            if member.slot == slot:\n"
LEVEL = "protocol"
SCENARIO = "a_replaced_member_has_no_vote"
