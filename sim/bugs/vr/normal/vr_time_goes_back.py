DESCRIPTION = (
    "A primary whose clock is behind stamps its batches with it, and time goes back (TM-1)."
)
MODULE = "fusee.vr.local"
FRAGMENT = "    ts_us = state.head_ts_us if state.head_ts_us > now_us else now_us\n"
INSTEAD = "    ts_us = now_us\n"
LEVEL = "protocol"
SCENARIO = "time_never_goes_back"
FAILURE = "The next primary's clock is behind, and a timer fires twice."
