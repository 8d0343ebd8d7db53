"""The checks of the demo of fleets fail for a deployment with deliberate bugs.

Only `.ci/run fleets` runs this file, because it needs the compiled warehouse.
"""

import os
import re
import shutil

import pytest

from cluster.local.fleets_demo import WAREHOUSE_PROGRAM
from tests.cluster.shop_demo import plant
from tests.support.children import ROOT, run

pytestmark = pytest.mark.real
BUGS = [
    # The warehouse loses the first answer to each capture, and retries under a new key.
    ("dist/payments.js", '"idempotency-key": s.key', '"idempotency-key": crypto.randomUUID()'),
    (
        "dist/payments.js",
        "if (response.ok)",
        'if (s.attempt === 1) throw new Error("lost"); if (response.ok)',
    ),
    # The shop charges some orders itself.
    ("buggy_shop.py", "pool=POOL", "pool=None if order.id.endswith('7') else POOL"),
]


def test_the_demo_finds_double_shipments_and_misplaced_steps(tmp_path):
    shutil.copytree(WAREHOUSE_PROGRAM.parent, tmp_path / "dist")
    for name in ("node_modules", "package.json"):
        (tmp_path / name).symlink_to(WAREHOUSE_PROGRAM.parents[1] / name)
    shutil.copy(ROOT / "cluster/local/fleet_shop.py", tmp_path / "buggy_shop.py")
    plant(BUGS, tmp_path)
    programs = "--shop=buggy_shop", f"--warehouse={tmp_path / 'dist' / WAREHOUSE_PROGRAM.name}"

    done = run(
        "cluster.local.fleets_demo",
        *(f"--dir={tmp_path / 'run'}", "--rounds=0", *programs),
        PYTHONPATH=os.pathsep.join(map(str, (ROOT, tmp_path))),
    )

    assert done.returncode == 1, done.stdout + done.stderr
    for violation in (r"order-\d+ was settled \d times", r"charge order-\d+7/1/2 ran on shop-"):
        assert re.search(violation, done.stdout), done.stdout + done.stderr
    assert re.search("no order charged twice .* ok", done.stdout)
