"""The checks of the TypeScript demo fail for a shop with deliberate bugs.

Only `.ci/run typescript-slow` runs this file, because it needs the compiled shop.
"""

import shutil

import pytest

from cluster.local.shop_demo import SHOPS
from tests.cluster.shop_demo import assert_both_bugs_are_found, plant

pytestmark = pytest.mark.real
SHOP = SHOPS["typescript"].program
LOSE_FIRST_ANSWER = 'if (kind === "charge" && s.attempt === 1) throw new Error("lost");'
BUGS = [
    ("payments.js", '"idempotency-key": s.key', '"idempotency-key": crypto.randomUUID()'),
    # Each charge is retried, because the service loses too few answers to rely on.
    ("payments.js", "if (response.ok)", f"{LOSE_FIRST_ANSWER} if (response.ok)"),
    ("main.js", "Engine.open({", 'Engine.open({ dir: ":memory:",'),
]


def test_the_demo_finds_double_charges_and_lost_orders(tmp_path):
    shop = shutil.copytree(SHOP.parent, tmp_path / "dist")
    for name in ("node_modules", "package.json"):
        (tmp_path / name).symlink_to(SHOP.parents[1] / name)
    plant(BUGS, shop)

    assert_both_bugs_are_found("typescript", shop / "main.js", tmp_path / "run")
