DESCRIPTION = "What a run sends is appended beside its own records, not with them."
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
