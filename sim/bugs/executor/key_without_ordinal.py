DESCRIPTION = "The idempotency key of a step leaves out which run of the ID it is."
MODULE = "fusee.engine.step_task"
FRAGMENT = """\
        return f"{self.workflow_id}/{self.ordinal}/{self.position}"
"""
INSTEAD = """\
        return f"{self.workflow_id}/1/{self.position}"
"""
LEVEL = "full"
SCENARIO = "keys_are_never_used_again"
