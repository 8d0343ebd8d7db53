"""The servers and commands of the pages on integrations work as written."""

import re

import pytest

import fusee
from examples.manual.python import pools
from tests.examples.test_manual import SHOP, joined, run_script, without_sleep
from tests.manual.reader import page_in, reading
from tests.support.aio import in_loop
from tests.support.children import ROOT
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.manual, pytest.mark.real]

VISIT = """
import warnings
warnings.simplefilter("ignore")  # Starlette may prefer another library for its test client.
from fastapi.testclient import TestClient
from fusee.io.host.user_token import read_token

order = {"sku": "tea", "qty": 2}
with TestClient(app, "http://127.0.0.1:8000", client=("127.0.0.1", 1)) as client:
    answers = [client.put("/orders/1", json=order)]
    answers.append(client.get("/fusee/api/v1/runs/1", auth=("", read_token())))
    client.portal.call(engine.close)
    answers.append(client.put("/orders/2", json=order))
answers.append(create_app().test_client().put("/orders/1", json=order))
print("answers:", *(answer.status_code for answer in answers))
"""


def test_fastapi_and_flask_place_an_order(tmp_path):
    pytest.importorskip("fastapi")
    pytest.importorskip("flask")
    (page,) = joined(ROOT / "docs/integrate/web.md")

    assert "answers: 202 200 503 202" in run_script(tmp_path, page.code + VISIT)


@pytest.mark.parametrize("name", ["http", "remote-steps"])
def test_the_commands_print_what_the_page_shows(tmp_path, name):
    (tmp_path / "shop.py").write_text(without_sleep(SHOP.code))
    setup, calls = re.split(
        r"(?=```console)", page_in("Python", f"integrate/{name}.md"), maxsplit=1
    )
    (url,) = re.findall(r"http://127\.0\.0\.1:\d+", setup)

    with reading(tmp_path) as reader:
        reader.follow(setup, tmp_path / "media.py")
        wait_until(lambda: reader.try_command(f"curl -sf {url}/api/v1/runs")[0] == 0)
        reader.follow(calls, tmp_path / "unused.py")


@in_loop
async def test_the_guides_program_in_python_serves_its_pool():
    async with fusee.Engine.open(":memory:", workflows=[pools.publish]) as engine:
        pools.take_work(engine)

        assert await (await engine.start(pools.publish, "a", "film")).result() == "film.mp4"
