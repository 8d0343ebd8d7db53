"""Rust's quickstart works from the packed crate, with no Python on the PATH."""

import shutil

import pytest

from bundle import archives
from fusee import __version__
from tests.bundle.project import Project, Quickstart
from tests.support.children import ROOT

pytestmark = pytest.mark.real
PAGE = Quickstart("docs/languages/rust.md")
CRATE = ROOT / f"dist/fusee-{__version__}.crate"
TARGET = ROOT / "rust/target"
"""The SDK's own builds may have compiled the dependencies there."""


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    tools = ("cargo", "rustc", "cc", "ld", "tar", "gzip")
    variables = {"CARGO_TARGET_DIR": str(TARGET), "CARGO_PROFILE_DEV_DEBUG": "false"}
    project = Project(tmp_path_factory.mktemp("home"), tools, **variables)
    project.run("cargo", "init", "--name", "quickstart", "--vcs", "none")
    project.run("tar", "-xmzf", CRATE)
    dependencies = PAGE.block("toml").replace("/path/to/clone/rust", CRATE.stem)
    manifest = (project.folder / "Cargo.toml").read_text()
    project.write("Cargo.toml", manifest.replace("[dependencies]", dependencies))
    project.write("src/main.rs", PAGE.block("rust"))
    return project


def test_the_quickstart_prints_what_the_page_shows_and_charges_once(project, unpacked):
    host = str(unpacked / "bin/fusee")

    first, second = (project.run(*PAGE.command, FUSEE_COMMAND=host) for _ in range(2))

    assert first == PAGE.printed == f"charging 990\n{second}"


def test_a_built_program_asks_for_the_bundle_and_then_finds_it(project, unpacked, tmp_path):
    program = tmp_path / "deployed" / "shop"
    program.parent.mkdir(mode=0o755)
    project.run("cargo", "build")
    shutil.copy(TARGET / "debug/quickstart", program)
    assert "make bundle" in project.run(program, cwd=tmp_path, code=1)

    program.with_name("fusee").symlink_to(unpacked)

    assert project.run(program, cwd=tmp_path) == PAGE.printed


def test_the_crate_has_the_licences_and_the_code_of_every_feature():
    code = {f"src/{name}" for name in archives.read_folder(ROOT / "rust/src")}

    assert {"LICENSE-APACHE", "LICENSE-MIT", *code} <= set(archives.read(CRATE))
