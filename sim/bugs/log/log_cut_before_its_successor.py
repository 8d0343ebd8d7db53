DESCRIPTION = "A log is cut where its successor will begin, before that is written (I-1)."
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
