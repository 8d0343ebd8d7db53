"""No line hangs the host, ends it without a clear `fatal`, or damages its directory."""

import os
import re
from collections import Counter
from random import Random

import pytest

from fusee.host.pipe import Pipe
from tests.protocol.fuzz.lines import DEFINITIONS, invented, spoiled
from tests.support import children


class Fatal(Exception):
    pass


class Parser(Pipe):
    """A pipe that raises where a host would exit."""

    def fail(self, kind, text):
        raise Fatal(kind, text)

    def take(self, data):
        self._unread += data.split(b"\n")
        try:
            self._parse()
        finally:
            self._unread.clear()
            self._messages.clear()


@pytest.fixture
def parser():
    ends = os.pipe()
    yield Parser(*ends, loop=None)
    for end in ends:
        os.close(end)


def end_of(parser, line):
    try:
        parser.take(line)
    except Fatal as fatal:
        kind, text = fatal.args
        return kind if text.encode().startswith(b"the program has sent ") else text
    return "accepted"


def test_the_parser_accepts_or_refuses_each_line(parser):
    random = Random(0)
    messages = (invented(random, DEFINITIONS["ProgramMessage"]) for _ in range(2_000))

    ends = Counter(end_of(parser, spoiled(random, message)[0]) for message in messages)

    assert ends.keys() == {"accepted", "ProtocolError"}
    assert min(ends.values()) > 200


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (b'{"type":"stray","run":1,"site":"\\ud800"}', "half of a surrogate pair"),
        (b'{"type":"stray","run":1,"site":"\xff"}', "(?i)utf-8"),
        (b'{"type":"finish","token":1,"value":' + b"[" * 2_000_000, "nested too deeply"),
        (b'{"type":"close","drain":1e400}', "out of range"),
    ],
    ids=["surrogate", "bytes", "nesting", "number"],
)
def test_a_refusal_says_what_is_wrong(parser, line, reason):
    with pytest.raises(Fatal, match=reason):
        parser.take(line)


def test_an_unexpected_error_of_the_parser_ends_the_host(parser, monkeypatch):
    def without_memory(line):
        raise MemoryError

    monkeypatch.setattr("fusee.host.pipe._decode", without_memory)

    with pytest.raises(Fatal, match="MemoryError"):
        parser.take(b"{}")


def fuzz(*arguments):
    return children.run("tests.protocol.fuzz", *arguments)


@pytest.mark.real
def test_real_hosts_survive_bad_lines():
    done = fuzz("seeds", "--first", "0", "--count", "60")

    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"^[1-9]\d* closed, [1-9]\d* fatal, 0 faults$", done.stdout, re.MULTILINE)


@pytest.mark.real
@pytest.mark.slow
def test_real_hosts_survive_extreme_values_in_each_field():
    done = fuzz("sweep", "--every", "5")

    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "fault"),
    [
        (["uncaught"], "traceback|exception in a turn|exited with|does not say"),
        (["stuck", "--hang", "3"], "it hangs"),
        (["destructive"], "the directory is damaged"),
    ],
    ids=["uncaught", "stuck", "destructive"],
)
def test_the_fuzzer_finds_a_planted_bug(arguments, fault):
    done = fuzz("--plant", *arguments, "seeds", "--first", "0", "--count", "60")

    assert done.returncode == 1
    assert re.search(f"the host has a fault in .*({fault})", done.stdout), done.stdout
