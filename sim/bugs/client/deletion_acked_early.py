DESCRIPTION = "A deletion is acknowledged before it is durable."
MODULE = "fusee.client.local"
FRAGMENT = """\
        await self.committed(ticket)
        if not deleted.was_there:"""
INSTEAD = "        if not deleted.was_there:"
LEVEL = "full"
SCENARIO = "deleted_runs_stay_deleted"
