"""A running group executes valid commands, and lists them in answer to an invalid one."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.local.__main__ import SOCKET, serve, short, tell
from cluster.local.commands import CommandRunner, UnknownCommand
from cluster.local.group import Group
from cluster.local.links import Links
from tests.support.aio import in_loop


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("", "SIGKILL"),
        ("explode a", "SIGKILL"),
        ("cut a", "wrong number of arguments for cut"),
        ("kill z", "no replica is named z"),
        ("pause z soon", "soon is not a number of milliseconds"),
    ],
)
def test_a_line_that_is_no_verb_is_refused_with_what_would_be(line, text):
    async def say() -> None:
        await CommandRunner(Group([], Links({}), Path())).do(line)

    with pytest.raises(UnknownCommand, match=text):
        asyncio.run(say())


@pytest.mark.parametrize(("line", "code"), [("heal", 0), ("kill z", 1)])
@in_loop
async def test_the_exit_code_says_whether_a_verb_was_done(tmp_path, line, code):
    async with await serve(CommandRunner(Group([], Links({}), Path())), tmp_path):
        assert await tell(line, tmp_path) == code


@pytest.mark.parametrize("said", [b"", b"a  http://127.0.0.1:8000  primary\nb  ht"])
@in_loop
async def test_a_group_that_ends_before_its_answer_does_is_no_success(tmp_path, capsys, said):
    async def die(reader, writer) -> None:
        await reader.readline()
        writer.write(said)
        writer.close()

    async with await asyncio.start_unix_server(die, short(tmp_path / SOCKET)):
        assert await tell("status", tmp_path) == 1

    assert capsys.readouterr().out == ""
