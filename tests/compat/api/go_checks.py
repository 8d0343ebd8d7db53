"""apidiff finds no incompatible change in the Go SDK's modules since the previous release."""

from functools import cache

import pytest

from tests.compat.api import tool, unlisted
from tests.compat.trees import copy_present, output_of, plant
from tests.support.release import (
    PREVIOUS_RELEASE,
    unpack_release,
)

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]
MODULES = ("go", "go/fuseeotel", "go/fuseeproto")
LISTED = {r"Options\.FixedOrder: removed": "`FixedOrder` of `StepOptions` and `CompletionOptions`"}


@cache
def exported(module):
    """Write the API of a module's packages into a file, and return its path."""
    name = output_of(module, "go", "list", "-m").strip()
    output_of(module, tool("APIDIFF"), "-m", "-w", "api.export", name, GOFLAGS="-trimpath")
    return module / "api.export"


def differences(release, tree, modules=MODULES):
    found = set()
    for module in modules:
        if (release / module).exists():
            files = exported(release / module), exported(tree / module)
            report = output_of(tree, tool("APIDIFF"), "-m", "-incompatible", *files)
            found |= {f"{module}: {line.removeprefix('- ')}" for line in report.splitlines()}
    return found


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    return unpack_release(tmp_path_factory.mktemp("release"), PREVIOUS_RELEASE, "go")


def test_the_api_of_the_release_is_intact(released, tmp_path):
    tree = copy_present(tmp_path, "go")

    found = differences(released, tree)

    assert unlisted(found, LISTED) == []


def test_a_planted_break_is_found_against_the_release(released, tmp_path):
    tree = copy_present(tmp_path, "go")
    plant(tree / "go/report/report_gen.go", 'bool           `json:"has_later_run"`', "int")

    found = differences(released, tree, ["go"])

    assert "go: ./report.RunSummary.HasLaterRun: changed from bool to int" in found
