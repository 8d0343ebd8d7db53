DESCRIPTION = (
    "A bracket whose start is lost is applied to the last log that was fully readable (S-19)."
)
MODULE = "fusee.log.recovery.assembler"
FRAGMENT = """\
            self.settle(note.log_gen, note.base)
"""
INSTEAD = """\
"""
LEVEL = "group"
SCENARIO = "brackets_lie_on_damaged_brackets"
