"""The quickstart of docs/java.md works from dist/maven, with no Python on the PATH."""

import re
import shutil
import zipfile

import pytest

from fusee import __version__
from tests.bundle.project import Project, Quickstart
from tests.support.children import ROOT

pytestmark = pytest.mark.real
PAGE = Quickstart("docs/java.md")
POM = PAGE.block("xml").replace("file:///path/to/clone", ROOT.as_uri())
DOWNLOADS = ROOT / "build/maven-downloads"
"""This replaces ~/.m2/repository, where later builds of the user would find this build's jars."""
SHELL_TOOLS = ("dirname", "expr", "ls", "tr", "uname", "which")
"""What the script `mvn` calls."""


@pytest.fixture
def project(tmp_path):
    shutil.rmtree(DOWNLOADS / "invalid", ignore_errors=True)
    project = Project(tmp_path, ("mvn", "java", *SHELL_TOOLS), XDG_CACHE_HOME=str(tmp_path))
    project.write("src/main/java/Shop.java", PAGE.block("java"))
    return project


def run_quickstart(project, code=0):
    printed = project.run(*PAGE.command, f"-Dmaven.repo.local={DOWNLOADS}", code=code)
    return printed.replace("\x1b[0m", "")  # Debian's Maven resets the colour even in a pipe.


def test_the_quickstart_prints_what_the_page_shows_and_charges_once(project):
    project.write("pom.xml", POM)

    first, second = (run_quickstart(project) for _ in range(2))

    assert first == PAGE.printed == f"charging 990\n{second}"


def test_a_program_without_the_jar_of_the_bundle_asks_for_it(project):
    project.write("pom.xml", re.sub("<classifier>.*</classifier>", "", POM))

    assert "linux-x86_64" in run_quickstart(project, code=1)


def test_the_jar_has_the_licences():
    (path,) = ROOT.glob(f"dist/maven/**/fusee-{__version__}.jar")

    with zipfile.ZipFile(path) as jar:
        assert {"META-INF/LICENSE-APACHE", "META-INF/LICENSE-MIT"} <= set(jar.namelist())
