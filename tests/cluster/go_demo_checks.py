"""The checks of the Go demo fail for a shop with deliberate bugs.

Only `.ci/run go-slow` runs this file, because it needs Go.
"""

import shutil
import subprocess

import pytest

from tests.cluster.shop_demo import assert_both_bugs_are_found, plant
from tests.support.children import ROOT

pytestmark = pytest.mark.real
ATTEMPT = "fusee.AttemptOf(ctx).Number"
LOSE_FIRST_ANSWER = f'if path == "/charge" && {ATTEMPT} == 1 {{ return "", fmt.Errorf("lost") }}'
BUGS = [
    ("payments.go", "fusee.Key(ctx)", f"fmt.Sprint(fusee.Key(ctx), -{ATTEMPT})"),
    # Each charge is retried, because the service loses too few answers to rely on.
    ("payments.go", "var answer", f"{LOSE_FIRST_ANSWER}; var answer"),
    ("main.go", "fusee.Config{", 'fusee.Config{Dir: ":memory:", '),
]


def test_the_demo_finds_double_charges_and_lost_orders(tmp_path):
    shop = shutil.copytree(ROOT / "examples/go_shop", tmp_path / "shop")
    plant([*BUGS, ("go.mod", "../../go", f'"{ROOT / "go"}"')], shop)
    subprocess.run(["go", "build"], cwd=shop, check=True)

    assert_both_bugs_are_found("go", shop / "shop", tmp_path / "run")
