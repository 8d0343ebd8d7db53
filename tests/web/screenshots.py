"""Take screenshots of the web UI in Chromium.

python -m tests.web.screenshots        # rewrite the picture in the README and the manual
python -m tests.web.screenshots DIR    # every page: light, dark, and in a narrow window
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

from tests.support import ui_shop
from tests.support.browser import chromium

PICTURE = Path(__file__).parents[2] / "docs" / "images" / "web-ui.png"
PAGES = {
    "runs": "",
    "run": "run?id=order-1042",
    "waiting": "run?id=order-1043",
    "failed": "run?id=order-1041&operation=4",
    "held": "run?id=refund-311",
    "reset": "action?id=order-1042&do=reset&to=charge_card",
    "schedules": "schedules",
    "schedule": "schedule?name=nightly-count",
    "limits": "limits",
    "cluster": "cluster",
    "bad-query": "?q=status+%3D+'done'",
    "no-match": "?q=nothing",
    "not-found": "run?id=nothing",
}
WINDOWS = {"light": ("light", 1280), "dark": ("dark", 1280), "narrow": ("light", 390)}


def main(directory: Path | None) -> None:
    ui_shop.pace_s[0] = 0.03
    with (
        tempfile.TemporaryDirectory() as data,
        ui_shop.filled_shop(data) as (_, port),
        chromium() as browser,
    ):
        if directory is None:
            page = browser.new_page(
                viewport={"width": 1200, "height": 600}, device_scale_factor=1.5
            )
            page.goto(f"http://127.0.0.1:{port}/{PAGES['run']}")
            page.screenshot(path=PICTURE, full_page=True)
            return
        for window, (scheme, width) in WINDOWS.items():
            page = browser.new_page(viewport={"width": width, "height": 500}, color_scheme=scheme)
            for name, path in PAGES.items():
                page.goto(f"http://127.0.0.1:{port}/{path}")
                page.screenshot(path=directory / f"{name}-{window}.png", full_page=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]) if sys.argv[1:] else None)
