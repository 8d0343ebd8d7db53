DESCRIPTION = "A primary without a quorum goes on sending heartbeats (SD-1)."
MODULE = "fusee.vr.deadlines"
FRAGMENT = """\
    if now_ns <= since_ns + abdicate_ns:
        # SD-1"""
INSTEAD = """\
    if True:
        # SD-1"""
LEVEL = "protocol"
SCENARIO = "a_lone_primary_is_silent"
