DESCRIPTION = "A log is truncated before its replacement has been written (I-1)."
MODULE = "fusee.log.recovery.assembler"
FRAGMENT = """\
                self.content.bracket = Bracket(envelope.log_gen, note.base, place.segment)
                self._may"""
INSTEAD = """\
                self.content.bracket = Bracket(envelope.log_gen, note.base, place.segment)
                self.content.log.replace_after(self.content.bracket.stretch)
                self._may"""
LEVEL = "group"
SCENARIO = "logs_are_not_cut_first"
FAILURE = "The end of a log is first truncated and then rewritten, and power fails in between."
