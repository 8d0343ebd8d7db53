DESCRIPTION = "A step's idempotency key omits the run's ordinal."
MODULE = "fusee.engine.step_task"
FRAGMENT = """\
        return f"{self.workflow_id}/{self.ordinal}/{self.position}"
"""
INSTEAD = """\
        return f"{self.workflow_id}/1/{self.position}"
"""
LEVEL = "full"
SCENARIO = "keys_are_never_used_again"
