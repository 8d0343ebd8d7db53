DESCRIPTION = "Outputs stay at the gate after the primary is deposed, and are released by a later reign's tickets."
MODULE = "fusee.engine.gate"
FRAGMENT = '''survive the next reign (LD-1)."""
        self.shut = True
        self._waiting.clear()'''
INSTEAD = '''survive the next reign (LD-1)."""
        self.shut = True'''
LEVEL = "cluster"
SCENARIO = "a_deposed_engine_is_as_rebuilt"
