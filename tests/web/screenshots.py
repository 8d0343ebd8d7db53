"""Take screenshots of the web UI in Chromium.

python -m tests.web.screenshots        # rewrite the pictures in the README and the manual
python -m tests.web.screenshots DIR    # every page: light, dark, and in a narrow window
"""

from __future__ import annotations

import asyncio
import math
import random
import sys
import tempfile
import time
from pathlib import Path
from unittest.mock import patch

from fusee import Context, Engine, Retry, step, workflow
from tests.support.apps import ui_shop
from tests.support.browser import chromium
from tests.support.web_token import authorization

IMAGES = Path(__file__).parents[2] / "docs" / "images"
PICTURES = {"web-ui.png": ("overview", 770), "web-ui-run.png": ("run", None)}
"""The page of each picture, and the height at which it is cut off."""
PAGES = {
    "overview": "overview",
    "runs": "",
    "retrying": "?state=retrying&since=24h",
    "run": "run?id=order-1042",
    "waiting": "run?id=order-1043",
    "failed": "run?id=order-1041&operation=4",
    "held": "run?id=refund-311",
    "reset": "action?id=order-1042&do=reset&to=charge_card",
    "bulk": "bulk?do=retry&query=workflow+%3D+'checkout'",
    "start": "start?workflow=checkout",
    "backfill": "schedule-action?name=nightly-count&do=backfill",
    "limit": "limit?name=payment-gateway",
    "schedules": "schedules",
    "schedule": "schedule?name=nightly-count",
    "limits": "limits",
    "queues": "queues",
    "queue": "queue?name=invoices",
    "cluster": "cluster",
    "bad-query": "?q=status+%3D+'done'",
    "no-match": "?q=nothing",
    "not-found": "run?id=nothing",
}
WINDOWS = {"light": ("light", 1280), "dark": ("dark", 1280), "narrow": ("light", 390)}


@step(retry=Retry(None, initial="1h", max="1h"))
async def post_invoice(is_down: bool) -> None:
    if is_down:
        raise TimeoutError("the accounting system did not answer within 30 s")


@workflow
async def invoice(ctx: Context, is_down: bool) -> None:
    await ctx.step(post_invoice, is_down)


async def run_a_day(directory: str) -> None:
    """Run a day of orders under a clock that begins yesterday. The last hours have an outage."""
    rng, real_ns, half_hours_ago = random.Random(1), time.time_ns, 47
    with patch("time.time_ns", lambda: real_ns() - half_hours_ago * 1800 * 10**9):
        async with Engine.open(directory, workflows=ui_shop.WORKFLOWS) as engine:
            for half_hours_ago in range(47, -1, -1):
                busy = 14 + 9 * math.cos(half_hours_ago / 7.6) + 5 * rng.random()
                is_down = half_hours_ago < 4
                runs = []
                for number in range(int(busy)):
                    name = f"{50 - half_hours_ago}{number:02}"
                    fails = rng.random() < (0.45 if is_down else 0.01)
                    ui_shop.failures[name] = 3 if fails else rng.choice((0, 0, 0, 0, 1, 2))
                    order = ui_shop.Order(name, ui_shop.SMALL.total)
                    runs.append(await engine.start(ui_shop.checkout, f"order-2{name}", order))
                    if number % 2:
                        await engine.start(invoice, f"invoice-{name}", half_hours_ago < 2)
                await asyncio.gather(*(run.result() for run in runs), return_exceptions=True)


def main(directory: Path | None) -> None:
    ui_shop.pace_s[0] = 0.03
    ui_shop.WORKFLOWS.append(invoice)
    with tempfile.TemporaryDirectory() as data:
        asyncio.run(run_a_day(data))
        with ui_shop.filled_shop(data) as (_, port), chromium() as browser:
            if directory is None:
                take_pictures(browser, port)
            else:
                take_all(browser, port, directory)


def take_pictures(browser, port: int) -> None:
    for file, (name, height) in PICTURES.items():
        viewport = {"width": 1200, "height": height or 600}
        page = browser.new_page(
            extra_http_headers=authorization(), viewport=viewport, device_scale_factor=1.5
        )
        page.goto(f"http://127.0.0.1:{port}/{PAGES[name]}")
        page.screenshot(path=IMAGES / file, full_page=height is None)


def take_all(browser, port: int, directory: Path) -> None:
    for window, (scheme, width) in WINDOWS.items():
        page = browser.new_page(
            extra_http_headers=authorization(),
            viewport={"width": width, "height": 500},
            color_scheme=scheme,
        )
        for name, path in PAGES.items():
            page.goto(f"http://127.0.0.1:{port}/{path}")
            page.screenshot(path=directory / f"{name}-{window}.png", full_page=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]) if sys.argv[1:] else None)
