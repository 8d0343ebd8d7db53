DESCRIPTION = "A step's idempotency key omits the run's ordinal."
MODULE = "fusee.engine.runs.run_state"
FRAGMENT = """\
        return f"{self.workflow_id}/{ordinal}/{self.position}"
"""
INSTEAD = """\
        return f"{self.workflow_id}/1/{self.position}"
"""
LEVEL = "full"
SCENARIO = "keys_are_never_used_again"
