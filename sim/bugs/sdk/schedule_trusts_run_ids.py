DESCRIPTION = (
    "A schedule relies on the IDs of its runs, which expire, to know what has fired (SC-1)."
)
MODULE = "fusee.sdk.schedules.workflow_v1"
FRAGMENT = "if not started.contains(state.started, e.at_s)]"
INSTEAD = "if True]"
LEVEL = "schedules"
SCENARIO = "schedules_fire_each_time_once"
