DESCRIPTION = (
    "When an overwritten frame reappears, the newer frame after it is treated as stale (S-18)."
)
MODULE = "fusee.log.recovery.chain"
FRAGMENT = "return is_later and follows_another and begins_write(envelope)"
INSTEAD = "return False"
LEVEL = "byte"
SCENARIO = "overwritten_frames_stay_gone"
