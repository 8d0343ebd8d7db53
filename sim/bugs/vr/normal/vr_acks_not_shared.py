DESCRIPTION = "Only the primary knows what each member has acknowledged (RM-1)."
MODULE = "fusee.vr.commit"
FRAGMENT = """\
        acked=tuple(state.durable.get(slot, 0) for slot in range(state.member_count)),
"""
INSTEAD = "        acked=(),\n"
LEVEL = "protocol"
SCENARIO = "a_restored_disk_cannot_choose_the_log"
