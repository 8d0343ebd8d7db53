"""The quickstart of docs/go.md works from the packed module, with only `go` on the PATH."""

import subprocess

import pytest

from bundle.go import MODULE, pack, read_module
from tests.bundle.project import Project, Quickstart
from tests.support.children import ROOT

pytestmark = pytest.mark.real
PAGE = Quickstart("docs/go.md")


class GoProject(Project):
    """A new module with the quickstart's program. It has no source of modules but dist/go."""

    def __init__(self, home):
        super().__init__(
            home,
            ["go"],
            HOME=str(home),
            XDG_CONFIG_HOME=str(home),
            GOCACHE=subprocess.check_output(["go", "env", "GOCACHE"], text=True).strip(),
            GOMODCACHE=str(home / "modules"),
            GOFLAGS="-modcacherw",  # Otherwise pytest cannot remove the downloaded module.
            GOPROXY="off",
            GOTOOLCHAIN="local",
        )
        self.run("go", "telemetry", "off")
        self.run("go", "mod", "init", "shop")
        self.get(ROOT / "dist/go")
        self.write("main.go", PAGE.block("go"))

    def get(self, proxy):
        self.run("go", "get", f"{MODULE}@latest", GOPROXY=proxy.as_uri(), GONOSUMDB="fusee.invalid")


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return GoProject(tmp_path_factory.mktemp("home"))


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
    project = GoProject(tmp_path)
    pack(read_module(ROOT / "go") | {"added.go": b"package fusee\n"}, tmp_path / "proxy")

    project.get(tmp_path / "proxy")

    assert "added.go" in project.run("go", "list", "-f", "{{.GoFiles}}", MODULE)
