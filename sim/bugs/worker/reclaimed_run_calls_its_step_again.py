DESCRIPTION = "A reclaimed run does not take over the function that is still running (SV-7)."
MODULE = "fusee.worker.detached_steps"
FRAGMENT = """\
            self._adopt(run, running)
"""
INSTEAD = """\
            self._interrupt([task for task, _ in running])
"""
LEVEL = "server"
SCENARIO = "a_failover_runs_no_step_twice"
