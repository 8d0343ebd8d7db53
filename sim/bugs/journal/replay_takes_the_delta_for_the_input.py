DESCRIPTION = "Replay remembers the stored delta in place of the input that it stands for."
MODULE = "fusee.journal.inputs"
FRAGMENT = """\
                raise _damaged(position, str(error)) from None
            self._add(position, data, delta)
"""
INSTEAD = """\
                raise _damaged(position, str(error)) from None
            self._add(position, encode_delta(delta), delta)
"""
LEVEL = "full"
SCENARIO = "deltas_rebuild_the_recorded_input"
