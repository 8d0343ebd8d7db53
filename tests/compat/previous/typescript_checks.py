"""The previous release's tests of the TypeScript SDK pass on the present SDK and host."""

import re

import pytest

from tests.compat.previous.mixed_tree import MixedTree
from tests.compat.trees import output_of, plant
from tests.support.release import ROOT

pytestmark = [pytest.mark.real, pytest.mark.timeout(3600)]
PRODUCT = [f"typescript/{one}" for one in ("package.json", "scripts", "src", "tsconfig.build.json")]
NOT_OF_BEHAVIOUR = ("bench.test.ts", "conformance.test.ts")
"""These check the benchmark's driver, and compare the SDK with Python's journals."""


@pytest.fixture
def tree(tmp_path):
    tree = MixedTree(tmp_path, "typescript", *PRODUCT)
    sdk = tree.root / "typescript"
    for path in (*tree.excluded_files, *(sdk / "test" / name for name in NOT_OF_BEHAVIOUR)):
        path.unlink()
    # The examples in today's doc comments may use names that the release's prelude does not import.
    plant(sdk / "test/extract-manual.js", "examples += `", "void `")
    # The release's tests pass options that only TypeScript 5 has, and use OpenTelemetry 2's names.
    plant(sdk / "test/packed.ts", "node_modules/typescript/", "node_modules/typescript-5/")
    plant(sdk / "test/tracing.test.ts", "/sdk-trace-base", "/sdk-trace")
    plant(sdk / "test/tracing.test.ts", "{ Basic", "{ TracerProvider as Basic")
    for modules in ("node_modules", "tools/runners/node_modules"):
        (sdk / modules).symlink_to(ROOT / "typescript" / modules)
    return tree


def run_tests(tree, files):
    sdk = tree.root / "typescript"
    output_of(sdk, "npm", "run", "--silent", "pretest")
    names = (re.sub(r"[\\^$.*+?()[\]{}|/]", r"\\\g<0>", one.test) for one in tree.excluded_tests)
    skipped = [f"--test-skip-pattern=^{name}$" for name in names]
    options = "--test", "--test-reporter=spec", "--test-timeout=900000", "--test-concurrency=3"
    return tree.run("typescript", "node", *options, *skipped, *sdk.glob(f"build/test/{files}"))


def test_the_released_tests_pass(tree):
    tree.check(run_tests(tree, "*.test.js"), r"^\S+ pass (\d+)$", 280)


def test_they_catch_a_planted_break(tree):
    context = tree.root / "typescript/src/workflow/context.ts"
    plant(context, 'textOf(text, "a status")', 'textOf(text, "a status") + " wrong"')

    code, output = run_tests(tree, "workflows.test.js")

    assert code != 0
    assert "waiting for Ada wrong" in output
