DESCRIPTION = "A finished run rejects the retry of a signal that it has already received."
MODULE = "fusee.engine.commands.signal"
FRAGMENT = """\
        if ended is None or past is None:
            raise
"""
INSTEAD = """\
        if ended is not None or past is None:
            raise
"""
LEVEL = "full"
SCENARIO = "known_signals_are_always_acknowledged"
