DESCRIPTION = "A failed write is retried, and the second result is trusted (S-8)."
MODULE = "fusee.io.wal.standalone"
FRAGMENT = """\
        self._submitter.submit(writer.file, offset, buffer, self._written)
"""
INSTEAD = """\
        def retried(error: BaseException | None) -> None:
            if error is None:
                self._written(None)
            else:
                self._submitter.submit(writer.file, offset, buffer, self._written)

        self._submitter.submit(writer.file, offset, buffer, retried)
"""
LEVEL = "full"
SCENARIO = "a_failed_write_is_the_end"
FAILURE = "A flush fails and its retry succeeds, but the data is lost anyway."
