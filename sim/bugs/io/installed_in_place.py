DESCRIPTION = "The log of a new view is written over the batches that it replaces (I-1, B-4)."
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
        content.bracket = bracket = Bracket(log_gen, base, writer.header.number)
"""
INSTEAD = """\
        content.bracket = bracket = Bracket(log_gen, base, writer.header.number)
        replaced = content.log.place_of(base.op + 1)
        if replaced is not None and replaced.segment == self._writer.header.number:
            self._writer.offset = replaced.offset
"""
LEVEL = "group"
SCENARIO = "old_log_is_intact_until_replaced"
FAILURE = (
    "The log of a new view is written over the old one. Power fails halfway, and both are lost."
)
