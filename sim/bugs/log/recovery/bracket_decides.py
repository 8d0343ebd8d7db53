DESCRIPTION = "A replica takes its commit position from a bracket that is not in force (S-17)."
MODULE = "fusee.log.recovery.assembler"
FRAGMENT = """\
        stretch.commit_op = max(stretch.commit_op, batch.commit_op)
"""
INSTEAD = """\
        self.content.log.commit_op = max(self.content.log.commit_op, batch.commit_op)
"""
LEVEL = "group"
SCENARIO = "open_brackets_decide_nothing"
