"""The checks of the Rust demo fail for a shop with deliberate bugs.

Only `.ci/run sdk-demos` runs this file, because it needs Cargo.
"""

import shutil
import subprocess

import pytest

from tests.cluster.shop_demo import assert_both_bugs_are_found, plant
from tests.support.children import ROOT

pytestmark = pytest.mark.real
TARGET = ROOT / "rust/target"
LOSE_FIRST_ANSWER = 'if path == "/charge" && step.attempt() == 1 { return Err("lost".into()) }'
BUGS = [
    ("src/payments.rs", "step.key()", 'format!("{}-{}", step.key(), step.attempt())'),
    # Each charge is retried, because the service loses too few answers to rely on.
    ("src/payments.rs", "let answer", f"{LOSE_FIRST_ANSWER} let answer"),
    ("src/main.rs", "with_state(payments)", 'with_state(payments).dir(":memory:")'),
]
# Under another name, the copy can share the target folder with the real shop.
MOVE = [("Cargo.toml", '"shop"', '"buggy_shop"'), ("Cargo.toml", "../../rust", str(ROOT / "rust"))]


def test_the_demo_finds_double_charges_and_lost_orders(tmp_path):
    shop = shutil.copytree(ROOT / "examples/rust_shop", tmp_path / "shop")
    shutil.copy(ROOT / "examples/Cargo.lock", shop)
    plant(BUGS + MOVE, shop)
    options = ("--target-dir", TARGET, "--config", "profile.dev.debug=false")
    subprocess.run(["cargo", "build", *options], cwd=shop, check=True)

    assert_both_bugs_are_found("rust", TARGET / "debug/buggy_shop", tmp_path / "run")
