"""The ways to make a write durable, also on a Python that lacks the flag for one of them."""

from __future__ import annotations

import subprocess
import sys

import pytest

_AS_CONDA_BUILDS_IT = """
import asyncio, os, sys
vars(os).pop("RWF_DSYNC", None)

import fusee
from fusee.io.disk.write_methods import Method, open_flags

@fusee.workflow
async def greet(ctx: fusee.Context) -> str:
    return "hello"

async def main() -> None:
    async with fusee.Engine.open(sys.argv[1], workflows=[greet]) as engine:
        print(await engine.run(greet, "one"))

asyncio.run(main())
print(Method.DIRECT.label, bool(open_flags(Method.DIRECT) & os.O_DSYNC))
"""


@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="the flag is Linux's")
def test_a_python_without_rwf_dsync_opens_a_directory_and_asks_for_durable_writes(tmp_path):
    words = [sys.executable, "-c", _AS_CONDA_BUILDS_IT, str(tmp_path / "data")]

    said = subprocess.check_output(words, text=True)

    assert said.splitlines() == ["hello", "O_DIRECT + O_DSYNC True"]
