"""apidiff finds no incompatible change in the Go SDK's modules since any release."""

from functools import cache

import pytest

from tests.compat.api import tool, unexplained
from tests.compat.trees import copy_present, output_of, plant
from tests.support.release import FIVE_LANGUAGES_RELEASE, releases_since, unpack_release

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]
COMMITS = releases_since(FIVE_LANGUAGES_RELEASE)
MODULES = ("go", "go/fuseeotel", "go/fuseeproto")
ALLOWED = {}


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
def releases(tmp_path_factory):
    return {one: unpack_release(tmp_path_factory.mktemp(one), one, "go") for one in COMMITS}


def test_the_api_of_each_release_is_intact(releases, tmp_path):
    tree = copy_present(tmp_path, "go")

    found = {commit: differences(release, tree) for commit, release in releases.items()}

    assert unexplained(found, ALLOWED) == []


def test_a_planted_break_is_found_against_each_release(releases, tmp_path):
    tree = copy_present(tmp_path, "go")
    plant(tree / "go/report/report_gen.go", 'bool           `json:"has_later_run"`', "int")

    for release in releases.values():
        found = differences(release, tree, ["go"])

        assert "go: ./report.RunSummary.HasLaterRun: changed from bool to int" in found
