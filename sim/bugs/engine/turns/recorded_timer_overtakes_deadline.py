DESCRIPTION = (
    "A closing engine records a timer that is due after a deadline which it has not noticed."
)
MODULE = "fusee.engine.turns.inbox"
FRAGMENT = "is_behind or 0 < deadline_us < due_us"
INSTEAD = "is_behind"
LEVEL = "model"
SCENARIO = "a_deadline_beats_later_timers"
