"""The quickstart of docs/go.md works from the packed module, with only `go` on the PATH."""

import re
import shutil
import subprocess
import textwrap

import pytest

from bundle.go import MODULE, pack, read_module
from tests.support.children import ROOT

pytestmark = pytest.mark.real
PAGE = (ROOT / "docs/go.md").read_text()
PROGRAM = re.findall(r"(?s)```go\n(.*?)```", PAGE)[0]
PRINTED = textwrap.dedent(re.findall(r"\$ go run \.\n((?:    .+\n)+)", PAGE)[0])
BUILD_TIMEOUT_S = 300
"""The first build may have to compile the standard library."""


class Project:
    """A new module with the quickstart's program. It has no source of modules but dist/go."""

    def __init__(self, home):
        go = shutil.which("go")
        assert go, "this check needs Go 1.24 or later"
        self.folder, tools = home / "my shop", home / "tools"
        for folder in (self.folder, tools):
            folder.mkdir()
        (tools / "go").symlink_to(go)
        self._variables = {
            "PATH": str(tools),
            "HOME": str(home),
            "GOCACHE": subprocess.check_output([go, "env", "GOCACHE"], text=True).strip(),
            "GOFLAGS": "-modcacherw",  # Otherwise pytest cannot remove the downloaded module.
            "GOPROXY": "off",
            "GOTOOLCHAIN": "local",
        }
        self.run("go", "telemetry", "off")
        self.run("go", "mod", "init", "shop")
        self.get(ROOT / "dist/go")
        (self.folder / "main.go").write_text(PROGRAM)

    def get(self, proxy):
        self.run("go", "get", f"{MODULE}@latest", GOPROXY=proxy.as_uri(), GONOSUMDB="fusee.invalid")

    def run(self, *command, cwd=None, code=0, **variables):
        done = subprocess.run(
            command,
            cwd=cwd or self.folder,
            env=self._variables | variables,
            capture_output=True,
            text=True,
            timeout=BUILD_TIMEOUT_S,
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stderr if code else done.stdout


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return Project(tmp_path_factory.mktemp("home"))


def test_the_quickstart_prints_what_the_page_shows_and_charges_once(project, unpacked):
    host = str(unpacked / "bin/fusee")

    first, second = (project.run("go", "run", ".", FUSEE_COMMAND=host) for _ in range(2))

    assert first == PRINTED == f"charging 990\n{second}"


def test_a_built_program_asks_for_the_bundle_and_then_finds_it(project, unpacked, tmp_path):
    program = tmp_path / "deployed" / "shop"
    program.parent.mkdir(mode=0o755)
    project.run("go", "build", "-o", program)
    assert "make bundle" in project.run(program, cwd=tmp_path, code=1)

    program.with_name("fusee").symlink_to(unpacked)

    assert project.run(program, cwd=tmp_path) == PRINTED


def test_the_module_has_its_other_packages_and_no_dependency(project):
    project.run("go", "build", f"{MODULE}/fuseetest", f"{MODULE}/report")

    assert project.run("go", "list", "-m", "-f", "{{.Path}}", "all").split() == ["shop", MODULE]


def test_a_project_gets_a_changed_module_despite_its_cache(tmp_path):
    project = Project(tmp_path)
    pack(read_module(ROOT / "go") | {"added.go": b"package fusee\n"}, tmp_path / "proxy")

    project.get(tmp_path / "proxy")

    assert "added.go" in project.run("go", "list", "-f", "{{.GoFiles}}", MODULE)
