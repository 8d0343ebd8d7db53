DESCRIPTION = "A deletion is acknowledged before it is durable."
MODULE = "fusee.client.handlers.control"
FRAGMENT = """\
    await local.committed(ticket)
    if deleted.was_there:"""
INSTEAD = "    if deleted.was_there:"
LEVEL = "full"
SCENARIO = "deleted_runs_stay_deleted"
