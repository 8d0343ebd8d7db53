"""The programs of the guides run, and do what the pages say."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.children import ROOT, environment

VISIT = """
import asyncio
from starlette.requests import Request
from app import app, approve, charged, place

def asked(order_id):
    return Request({"type": "http", "app": app, "path_params": {"order_id": order_id}})

async def main():
    async with app.router.lifespan_context(app):
        for answer in (place, place, approve, charged, place):
            reply = await answer(asked("order-1"))
            print(reply.status_code, reply.body.decode())

asyncio.run(main())
"""


def program(page: str) -> str:
    (found,) = re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
    return found


def output_of(folder: Path, script: str) -> list[str]:
    done = subprocess.run(
        [sys.executable, script],
        cwd=folder,
        env=environment(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stderr == ""
    return done.stdout.splitlines()


@pytest.mark.real
def test_the_workflow_of_the_guide_runs(tmp_path: Path) -> None:
    (tmp_path / "travel.py").write_text(program("docs/workflows.md"))

    assert output_of(tmp_path, "travel.py") == ["['flight trip-7/1/1', 'room for Ada']"] * 2


@pytest.mark.real
@pytest.mark.parametrize(
    ("page", "output"), [("docs/sync.md", "HELLO, ADA"), ("docs/step-functions.md", "3")]
)
def test_the_script_of_a_page_runs(tmp_path: Path, page: str, output: str) -> None:
    (tmp_path / "script.py").write_text(program(page))

    assert output_of(tmp_path, "script.py") == [output]


@pytest.mark.real
def test_the_web_application_of_the_guide_serves(tmp_path: Path) -> None:
    pytest.importorskip("starlette")
    (tmp_path / "shop.py").write_text(program("README.md").replace('"10m"', '"10ms"'))
    (tmp_path / "app.py").write_text(program("docs/operating.md"))
    (tmp_path / "visit.py").write_text(VISIT)

    assert output_of(tmp_path, "visit.py") == [
        '202 {"order":"order-1"}',
        '202 {"order":"order-1"}',
        '200 {"approved":true}',
        '200 {"charge":"ch_order-1/1/2_19.80"}',
        '409 {"error":"this order is done"}',
    ]
