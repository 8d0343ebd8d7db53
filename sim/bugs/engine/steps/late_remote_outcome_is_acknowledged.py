DESCRIPTION = "The broker acknowledges the outcome of an attempt that has timed out (RP-5)."
MODULE = "fusee.engine.steps.broker"
FRAGMENT = '            self._decide(attempt, token, "refused")\n'
INSTEAD = '            self._decide(attempt, token, "recorded")\n'
LEVEL = "model"
SCENARIO = "a_remote_attempt_has_one_outcome"
