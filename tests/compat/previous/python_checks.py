"""The previous release's tests of the public API, the command line and HTTP pass on this package.

The other folders test private modules. The `slow` and `real` tests would take too long for CI.
"""

import json
import re
import shutil
import sys
from pathlib import Path

import pytest

from tests.compat.previous.mixed_tree import MixedTree
from tests.compat.trees import plant

pytestmark = [pytest.mark.real, pytest.mark.timeout(3600)]
PARTS = {
    "engine": ("across_workers embed encryption libraries programs testing", 3000),
    "addons": ("agents cli integrations telemetry web", 1000),
}
"""The folders that each make target runs, and the least number of their tests that must pass."""
REPEATED_MAX = 3
STATUS_TESTS = "tests/embed/control/test_memo_and_status.py"


@pytest.fixture
def tree(tmp_path):
    tree = MixedTree(tmp_path, "tests")
    shutil.copy(Path(__file__).with_name("exclusions_plugin.py"), tree.root)
    return tree


def run_tests(tree, *arguments):
    skipped = [(one.path, one.test, one.reason.value) for one in tree.excluded_tests]
    ignored = [f"--ignore={path}" for path in tree.excluded_files]
    options = "-q", "--tb=short", "-p", "exclusions_plugin", "-m", "not slow and not real"
    command = sys.executable, "-m", "pytest", *options, *ignored, *arguments
    return tree.run(".", *command, EXCLUDED_TESTS=json.dumps(skipped))


def with_failures_repeated(tree, outcome):
    """If only a few tests have failed, let a second run of those decide.

    Some released tests have races of their own, which cannot be fixed there. Their present versions
    run without repetition, so this hides no new race of the package.
    """
    failed = re.findall(r"^FAILED (.+?)(?: - .*)?$", outcome[1], re.MULTILINE)
    has_errors = re.search(r"^ERROR tests/", outcome[1], re.MULTILINE)
    if has_errors or not 0 < len(failed) <= REPEATED_MAX:
        return outcome
    print("repeating", *failed)
    code, output = run_tests(tree, *failed)
    return code, outcome[1] + output


@pytest.mark.parametrize("part", PARTS)
def test_the_released_tests_pass(tree, part):
    folders, at_least = PARTS[part]
    paths = [f"tests/{name}" for name in folders.split()]

    outcome = run_tests(tree, "-n", "3", "--dist", "worksteal", *paths)

    tree.check(with_failures_repeated(tree, outcome), r"\b(\d+) passed\b.* in \d", at_least)


def test_they_catch_a_planted_break(tree):
    right = "_record_status_text(activation.machine, text,"
    plant(tree.root / "fusee/sdk/context.py", right, right.replace("text,", "text.upper(),"))

    code, output = with_failures_repeated(tree, run_tests(tree, STATUS_TESTS))

    assert code == pytest.ExitCode.TESTS_FAILED
    assert f"FAILED {STATUS_TESTS}::" in output


def test_only_a_missing_private_name_excludes_a_file_by_itself(tree):
    imports = {
        "private_module": "import fusee.engine.gone",
        "private_name": "from fusee.base.limits import GONE",
        "public_name": "from fusee.testing import Gone",
    }
    for name, line in imports.items():
        (tree.root / f"tests/test_{name}.py").write_text(line)

    _, output = run_tests(tree, *(f"tests/test_{name}.py" for name in imports))

    assert "2 skipped, 1 error" in output
    assert "ERROR tests/test_public_name.py" in output
