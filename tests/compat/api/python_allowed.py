"""What griffe reports about the Python API although no program breaks, each with the reason."""

_FROM_CONFIGURATION = "The configuration now supplies the argument, and has the same default."
_NEVER_OFFERED = "Only Fusee's own code used it, and the manual never offered it."
_CHOSEN_BY_EXPRESSION = (
    "None stands for that default, except in an expression for all 24 hours. The changelog of 0.3.0"
    " lists the expressions whose times have changed."
)
_CHANGED_DEFAULT = "The default has changed on purpose, and the changelog has the upgrade step."

ALLOWED = {
    "EngineConfig.__init__(deploy_check=False) has become None": _CHANGED_DEFAULT,
    "EngineConfig.__init__(strict=False) has become None": _CHANGED_DEFAULT,
    "Replayer.__init__(strict=False) has become None": _CHANGED_DEFAULT,
    "Simulator.__init__(strict=False) has become True": _CHANGED_DEFAULT,
    "Engine.life: Public object was removed": _NEVER_OFFERED,
    "Op.yielded: Public object was removed": _NEVER_OFFERED,
    "Engine.open(async_steps=ASYNC_STEPS_MAX) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(blocked_after=BLOCKED_AFTER_S) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(drain=10.0) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(health=False) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(journal_bytes=JOURNAL_BYTES_MAX) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(journal_operations=OPERATIONS_MAX) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(memory_bytes=MEMORY_BYTES) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(on_stop='raise') has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(sync_threads=SYNC_THREADS_MAX) has become UNSET": _FROM_CONFIGURATION,
    "Engine.open(wait='listening') has become UNSET": _FROM_CONFIGURATION,
    "Cron.__init__(fold='first') has become None": _CHOSEN_BY_EXPRESSION,
    "Cron.__init__(gap='shift') has become None": _CHOSEN_BY_EXPRESSION,
    "Cron.__init__(tz='UTC') has become None": "None means UTC, unless the expression has a zone.",
    "Schedules.__init__(options=_DEFAULTS) has become NO_OPTIONS": "The value has only a new name.",
    "SyncEngine has lost the base SyncCompletionCalls": (
        "The base was never exported, and `SyncEngine` still has its methods."
    ),
}
