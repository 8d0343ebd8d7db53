DESCRIPTION = "A message to another run is appended separately from the sender's records."
MODULE = "fusee.engine.core"
FRAGMENT = """\
                self.append_together(parts)
"""
INSTEAD = """\
                for part in parts:
                    self.append(*part)
"""
LEVEL = "full"
SCENARIO = "messages_are_whole"
