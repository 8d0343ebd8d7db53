DESCRIPTION = "A bracket whose beginning is lost is put on the last log that could be read whole."
MODULE = "fusee.log.recovery.assembler"
FRAGMENT = """\
            self.settle(note.log_gen, note.base)
"""
INSTEAD = """\
"""
LEVEL = "group"
SCENARIO = "brackets_lie_on_damaged_brackets"
