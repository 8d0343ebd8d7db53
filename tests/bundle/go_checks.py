"""Go's quickstart works from the packed module, with only `go` on the PATH."""

from pathlib import Path

import pytest

from bundle.go import pack, read_modules, version_of_build
from bundle.names import NAMES
from tests.bundle.project import GO_PROXY, Quickstart, go_quickstart
from tests.support.children import ROOT

pytestmark = pytest.mark.real
PAGE = Quickstart("docs/languages/go.md")
MODULE = NAMES.go


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return go_quickstart(tmp_path_factory.mktemp("home"))


def test_the_quickstart_prints_what_the_page_shows_and_charges_once(project, unpacked):
    host = str(unpacked / "bin/fusee")

    first, second = (project.run(*PAGE.command, FUSEE_COMMAND=host) for _ in range(2))

    assert first == PAGE.printed == f"charging 990\n{second}"


def test_a_built_program_asks_for_the_bundle_and_then_finds_it(project, unpacked, tmp_path):
    program = tmp_path / "deployed" / "shop"
    program.parent.mkdir(mode=0o755)
    project.run("go", "build", "-o", program)
    assert "make bundle" in project.run(program, cwd=tmp_path, code=1)

    program.with_name("fusee").symlink_to(unpacked)

    assert project.run(program, cwd=tmp_path) == PAGE.printed


def test_the_module_has_its_other_packages_and_no_dependency(project):
    project.run("go", "build", f"{MODULE}/fuseetest", f"{MODULE}/report")

    assert project.run("go", "list", "-m", "-f", "{{.Path}}", "all").split() == ["shop", MODULE]


def test_a_project_gets_a_changed_module_despite_its_cache(tmp_path):
    project, modules = go_quickstart(tmp_path), read_modules(ROOT)
    modules[MODULE]["added.go"] = b"package fusee\n"
    pack(modules, version_of_build(modules), tmp_path / "proxy")

    project.run("go", "get", f"{MODULE}@latest", GOPROXY=(tmp_path / "proxy").as_uri())

    assert "added.go" in project.run("go", "list", "-f", "{{.GoFiles}}", MODULE)


def test_an_optional_module_requires_the_sdk_of_its_own_build(project):
    def latest(module, field):
        return project.run("go", "list", "-m", "-f", field, f"{module}@latest", GOPROXY=GO_PROXY)

    project.run("go", "mod", "download", f"{MODULE}/fuseeotel@latest", GOPROXY=GO_PROXY)

    manifest = Path(latest(f"{MODULE}/fuseeotel", "{{.GoMod}}").strip())
    assert latest(MODULE, "{{.Path}} {{.Version}}") in manifest.read_text()
