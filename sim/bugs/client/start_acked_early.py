DESCRIPTION = "A start is acknowledged when it is appended."
MODULE = "fusee.client.handlers.messages"
FRAGMENT = """\
    if request.is_acknowledged:
        await local.committed(admitted.ticket)
"""
INSTEAD = ""
LEVEL = "full"
SCENARIO = "outputs_wait_for_the_disk"
FAILURE = "A standalone engine acknowledges before its own disk has the data."
