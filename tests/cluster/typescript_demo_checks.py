"""The checks of the TypeScript demo fail for a shop with deliberate bugs.

Only `make test-typescript` runs this file, because it needs the compiled shop.
"""

import re
import shutil

import pytest

from cluster.local.typescript_demo import SHOP
from tests.support.children import run

pytestmark = pytest.mark.real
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
    for name, right, wrong in BUGS:
        code = (shop / name).read_text()
        assert right in code
        (shop / name).write_text(code.replace(right, wrong))

    options = ("--only", "alone", "--rate", "40", "--shop", str(shop / "main.js"))
    done = run("cluster.local.typescript_demo", "--dir", str(tmp_path / "run"), *options)

    assert done.returncode == 1, done.stdout + done.stderr
    for claim in ("no order charged twice", "every acknowledged order finished"):
        assert re.search(f"{claim} .* VIOLATIONS", done.stdout), done.stdout + done.stderr
