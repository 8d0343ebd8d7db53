DESCRIPTION = "A reclaimed run takes over a call whose restart markers are lost (WK-4)."
MODULE = "fusee.worker.detached_steps"
FRAGMENT = '            if is_wanted and count_of(self._core, run, task.position, "") == 0:'
INSTEAD = "            if is_wanted:"
LEVEL = "streams_server"
SCENARIO = "a_reclaimed_step_has_its_markers"
