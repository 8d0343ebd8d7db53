"""A file is the same code whether it runs as a script or is imported."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.compat.stored import unpack
from tests.support.children import environment

pytestmark = [pytest.mark.real, pytest.mark.slow]

BILLING = """
import fusee

class Declined(Exception):
    '''Has the name of a class of the script, and must never be taken for it.'''

@fusee.workflow
async def bill(ctx) -> None: ...
"""

STORE = """
import asyncio, functools
from dataclasses import dataclass
import billing, fusee

@dataclass
class Cart:
    size: int

class Declined(Exception): ...

def pay():
    raise Declined

def pay_in_a_worker():
    raise Declined

if "process" in fusee.step.__kwdefaults__:  # The release has none.
    fusee.step(process=True)(pay_in_a_worker)

def load():
    return Cart(2)

class Stock:
    @fusee.step(name="reserve")
    @staticmethod
    def take(n: int = 1) -> int:
        return n

@fusee.workflow
async def buy(ctx, cart: Cart) -> list:
    seen = [await ctx.step(load) == cart]
    seen.append(await ctx.step(Stock.take, n=2) == 2)
    seen.append(await ctx.step(fusee.step(name="hold")(functools.partial(Stock.take))) == 1)
    for step in (pay, pay_in_a_worker):
        try:
            await ctx.step(step)
        except Exception as error:
            seen += [type(error) is Declined, fusee.is_error(error, "shop.store.Declined")]
    await ctx.wait_for(fusee.Signal[None]("go"))
    return seen

async def main():
    async with fusee.Engine.open("data", workflows=[buy, billing.bill]) as engine:
        try:
            run = await engine.start(buy, "b", Cart(2))
        except fusee.AlreadyRunning as running:
            await running.run.signal("go")
            seen = await running.run.result(timeout="1m")
            print(seen.count(True), (await running.run.journal())[1].name)
        else:
            while not any(op.kind == "wait" for op in (await run.describe()).pending):
                await asyncio.sleep(0.01)

if __name__ == "__main__":
    asyncio.run(main())
"""

WAYS = {
    "script": ["shop/store.py"],
    "module": ["-m", "shop.store"],
    "import": ["-c", "import asyncio, shop.store; asyncio.run(shop.store.main())"],
}


def run_store(folder: Path, way: str, variables: dict[str, str]) -> str:
    (folder / "shop").mkdir(exist_ok=True)
    (folder / "shop/store.py").write_text(STORE)
    (folder / "billing.py").write_text(BILLING)
    variables["PYTHONPATH"] += f":{folder}"
    done = subprocess.run(
        [sys.executable, *WAYS[way]],
        cwd=folder,
        env=variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stderr == ""
    return done.stdout


@pytest.mark.parametrize(
    ("first", "second"),
    [("script", "import"), ("import", "script"), ("module", "import"), ("script", "script")],
)
def test_a_run_goes_on_however_its_file_is_loaded(tmp_path: Path, first: str, second: str) -> None:
    run_store(tmp_path, first, environment())

    assert run_store(tmp_path, second, environment()) == "7 reserve\n"


def test_a_run_that_the_release_began_finds_its_values_but_keeps_its_step_names_and_errors(
    tmp_path: Path,
) -> None:
    unpack("programs/script", tmp_path)

    # As in the release, an error of the script is a `StepFailed` once the file is imported.
    assert run_store(tmp_path, "import", environment()) == "3 Stock.take\n"
