DESCRIPTION = "A primary without a quorum keeps sending heartbeats (SD-1)."
MODULE = "fusee.vr.deadlines"
FRAGMENT = """\
    if now_ns <= since_ns + abdicate_ns:
        # Past this deadline"""
INSTEAD = """\
    if True:
        # Past this deadline"""
LEVEL = "protocol"
SCENARIO = "a_lone_primary_is_silent"
FAILURE = "A primary receives nothing, but its heartbeats keep the others from electing a new one."
