"""The commands read the journal of a run whose inputs are stored as deltas."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee import Engine
from fusee.testing import Replayer
from tests.embed.steps.test_input_deltas import TURNS, chat, message
from tests.support.aio import in_loop


async def fill(directory):
    async with Engine.open(directory, workflows=[chat]) as engine:
        await engine.run(chat, "w")


def check_shown(fusee, directory):
    show = ("runs", "show", "w", "--journal", "--dir", directory, "-o")
    history = [vars(message(number)) for number in range(TURNS - 1)]

    journal = json.loads(fusee(*show, "json").stdout)["journal"]
    rows, table = fusee(*show, "tsv").stdout.splitlines(), fusee(*show, "table").stdout

    assert json.loads(journal[-1]["input"]) == {"history": history}
    assert json.loads(rows[-1].split("\t")[3]) == {"history": history}
    assert f'{{"base":{TURNS - 1},' in table
    assert table.count(history[-2]["text"]) == 1


@in_loop
async def test_show_rebuilds_inputs_for_programs_and_abbreviates_them_for_people(fusee, tmp_path):
    async with Engine.open(tmp_path, workflows=[chat]) as engine:
        await engine.run(chat, "w")
        await asyncio.to_thread(check_shown, fusee, tmp_path)
    await asyncio.to_thread(check_shown, fusee, tmp_path)


@pytest.mark.real
def test_an_export_has_the_same_inputs_and_replays(fusee, tmp_path):
    asyncio.run(fill(tmp_path / "data"))

    assert fusee("export", tmp_path / "export", "--dir", tmp_path / "data").exit_code == 0

    check_shown(fusee, tmp_path / "export")
    assert Replayer([chat]).replay_dir(tmp_path / "export").same == 1
