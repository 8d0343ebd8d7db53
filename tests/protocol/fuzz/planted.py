"""Deliberate bugs of the host, one for each kind of fault. Only the fuzzer's process has them."""

import os
from pathlib import Path

from fusee.host import pipe


def uncaught():
    """The parser does not expect a line to be too deep, or not to be UTF-8."""
    decode = pipe._decode

    def careless(line):
        try:
            return decode(line)
        except RecursionError, UnicodeError:
            raise LookupError("planted") from None

    pipe._decode = careless


def stuck():
    """The host neither refuses a bad line nor goes on."""
    pipe.Pipe.refuse = lambda *_: os.read(os.pipe()[0], 1)


def destructive():
    """The host damages its directory while it refuses a line."""
    refuse = pipe.Pipe.refuse

    def damage(self, what):
        for path in Path("data").rglob("*"):
            if path.is_file():
                path.write_bytes(b"planted")
        refuse(self, what)

    pipe.Pipe.refuse = damage


BUGS = {bug.__name__: bug for bug in (uncaught, stuck, destructive)}
