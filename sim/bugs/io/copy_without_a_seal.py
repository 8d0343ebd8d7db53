DESCRIPTION = "A repaired batch is appended without a seal that records the log's last batch."
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
        yield from self._write_frames([frame, self._new_seal()], places)
"""
INSTEAD = """\
        yield from self._write_frames([frame], places)
"""
LEVEL = "group"
SCENARIO = "copies_do_not_hide_what_was_last"
