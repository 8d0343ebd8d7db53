DESCRIPTION = "A primary without proof of its quorum calls step functions."
MODULE = "fusee.executor.runner"
FRAGMENT = "            if self._monotonic_ns() >= self._log.may_act_until_ns:"
INSTEAD = "            if self.closing:"
LEVEL = "cluster"
SCENARIO = "functions_need_a_quorum"
FAILURE = (
    "A primary stalls just before it calls a step, and resumes after its successor has called it."
)
