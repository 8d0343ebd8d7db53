DESCRIPTION = (
    "A member that leads with a log that was staged goes on from the time of its older one."
)
MODULE = "fusee.vr.log_stage"
FRAGMENT = "        state.head_ts_us = max(state.head_ts_us, batches[-1].ts_us)\n"
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "group_time_never_goes_back"
