"""Each SDK of the previous release passes the conformance suite on this host.

The scenarios cover every operation that the release has, with kills. Only `.ci/run released-sdks`
runs this file, because it needs Node, Go, Maven and Cargo.
"""

import json
import os
import sys

import pytest

from fusee.io.host.user_token import create_token
from tests.compat.trees import output_of
from tests.support.release import (
    PREVIOUS_RELEASE,
    ROOT,
    unpack_release,
)

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]


def typescript(sdk):
    (sdk / "node_modules").symlink_to(ROOT / "typescript/node_modules")
    # Its step worker does not find the default token, so it takes the changelog's upgrade step.
    main, start = sdk / "test/conformance/main.ts", "StepWorker.start({"
    main.write_text(main.read_text().replace(start, f"{start} token: {create_token()!r},"))
    # The release's other tests import the code of its manual.
    project = {"extends": "./tsconfig.json", "include": ["test/conformance"]}
    (sdk / "interpreter.json").write_text(json.dumps(project))
    for name in ("tsconfig.build.json", "interpreter.json"):
        output_of(sdk, sdk / "node_modules/.bin/tsc", "-p", name)
    return "node", sdk / "build/test/conformance/main.js"


def go(sdk):
    output_of(sdk, "go", "build", "-o", "interpreter", "./internal/conformance")
    return (sdk / "interpreter",)


def java(sdk):
    goals = "test-compile", "dependency:build-classpath", "-Dmdep.outputFile=target/libraries"
    output_of(sdk, "mvn", "--batch-mode", "--quiet", *goals)
    classes = [sdk / "target/classes", sdk / "target/test-classes"]
    path = os.pathsep.join([*map(str, classes), (sdk / "target/libraries").read_text()])
    return "java", "-cp", path, "fusee.conformance.Main"


def rust(sdk):
    target = ROOT / "build/released-rust" / sdk.parent.name
    options = "--quiet", "--locked", "--example=conformance", f"--target-dir={target}"
    output_of(sdk, "cargo", "build", *options)
    return (target / "debug/examples/conformance",)


@pytest.mark.parametrize("build", [typescript, go, java, rust])
def test_the_released_sdk_writes_the_journals_that_python_writes(tmp_path, build):
    sdk = (
        unpack_release(tmp_path / PREVIOUS_RELEASE, PREVIOUS_RELEASE, build.__name__)
        / build.__name__
    )
    check = sys.executable, "-m", "conformance", "check", "--mode", "standalone"
    check += "--without", "the diagnostic"  # Its interpreters may log nothing.
    check += "--without", "wins against a later"  # They have no instruction for such a race.
    if build is typescript:  # It writes a bigint as a tag, so its own test skips this one too.
        check += "--without", "64-bit integers go to Python"

    assert output_of(ROOT, *check, "--", *build(sdk))
