"""The checks of the Java demo fail for a shop with deliberate bugs.

Only `.ci/run sdk-demos` runs this file, because it needs a JDK and the shop's jar.
"""

import shutil
import subprocess

import pytest

from cluster.local.shop_demo import SHOPS
from tests.cluster.shop_demo import assert_both_bugs_are_found, plant
from tests.support.children import ROOT

pytestmark = pytest.mark.real
ATTEMPT = "Step.current().attempt()"
LOSE_FIRST_ANSWER = f'if (path.equals("/charge") && {ATTEMPT} == 1) throw new RuntimeException();'
BUGS = [
    ("Payments.java", ".key()", f'.key() + "-" + {ATTEMPT}'),
    # Each charge is retried, because the service loses too few answers to rely on.
    ("Payments.java", "return answer", f"{LOSE_FIRST_ANSWER} return answer"),
    ("ShopApplication.java", ", args)", ', "--fusee.dir=:memory:")'),
]


def test_the_demo_finds_double_charges_and_lost_orders(tmp_path):
    source = shutil.copytree(ROOT / "examples/java_shop/src/main/java/shop", tmp_path / "source")
    plant(BUGS, source)
    jar, classes = shutil.copy(SHOPS["java"].program, tmp_path), "BOOT-INF/classes"
    for command in (
        ("jar", "xf", jar, "BOOT-INF/lib"),
        ("javac", "-parameters", "-cp", "BOOT-INF/lib/*", "-d", classes, *source.iterdir()),
        ("jar", "uf", jar, classes),
    ):
        subprocess.run(command, cwd=tmp_path, check=True)

    assert_both_bugs_are_found("java", jar, tmp_path / "run")
