DESCRIPTION = (
    "What waits at the gate stays there when the lead is lost, for tickets of another reign."
)
MODULE = "fusee.engine.gate"
FRAGMENT = '''is not ours to say (LD-1)."""
        self.shut = True
        self._waiting.clear()'''
INSTEAD = '''is not ours to say (LD-1)."""
        self.shut = True'''
LEVEL = "cluster"
SCENARIO = "a_deposed_engine_is_as_rebuilt"
