"""dist/maven has what Maven Central requires, and works with no Python on the PATH."""

import hashlib
import re
import shutil
import zipfile
from xml.etree import ElementTree

import pytest

from bundle.java import BUNDLES, SDK, STARTER
from bundle.names import NAMES
from fusee import __version__
from tests.bundle.project import Project, Quickstart
from tests.support.children import ROOT

pytestmark = pytest.mark.real
PAGE = Quickstart("docs/languages/java.md")
POM = PAGE.block("xml").replace("file:///path/to/clone", ROOT.as_uri())
GROUP = NAMES.maven.replace(".", "/")
DOWNLOADS = ROOT / "build/maven-downloads"
"""This replaces ~/.m2/repository, where later builds of the user would find this build's jars."""
SHELL_TOOLS = ("dirname", "expr", "ls", "tr", "uname", "which")
"""What the script `mvn` calls."""
ON_ARM = """
public class OnArm {
    public static void main(String[] args) throws Exception {
        System.setProperty("os.arch", "aarch64");
        Shop.main(args);
    }
}
"""
SPRING_SHOP = """
package shop;

import fusee.*;
import fusee.spring.WorkflowBean;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.stereotype.Component;

@SpringBootApplication
public class Payments {
    String charge(int cents) { return "payment-" + cents; }

    public static void main(String[] args) {
        try (var context = SpringApplication.run(Payments.class)) {
            Engine engine = context.getBean(Engine.class);
            System.out.println(engine.start(Checkout.WORKFLOW, "order-1", 990).result());
        }
    }
}
"""


@pytest.fixture
def project(tmp_path):
    shutil.rmtree(DOWNLOADS / GROUP, ignore_errors=True)
    project = Project(tmp_path, ("mvn", "java", *SHELL_TOOLS), XDG_CACHE_HOME=str(tmp_path))
    project.write("src/main/java/Shop.java", PAGE.block("java"))
    return project


def pom_with(artifact=None, details=""):
    """Return the POM of the quickstart with another dependency, or none, in place of the bundle."""
    names = f"<groupId>{NAMES.maven}</groupId><artifactId>{artifact}</artifactId>"
    dependency = f"<dependency>{names}<version>{__version__}</version>{details}</dependency>"
    before, after = POM.rpartition("<dependency>")[0], POM.rpartition("</dependency>")[2]
    return f"{before}{dependency if artifact else ''}{after}"


def run_quickstart(project, code=0):
    printed = project.run(*PAGE.command, f"-Dmaven.repo.local={DOWNLOADS}", code=code)
    return printed.replace("\x1b[0m", "")  # Debian's Maven resets the colour even in a pipe.


def test_the_quickstart_prints_what_the_page_shows_and_charges_once(project):
    project.write("pom.xml", POM)

    first, second = (run_quickstart(project) for _ in range(2))

    assert first == PAGE.printed == f"charging 990\n{second}"


def test_a_program_without_the_jar_of_the_bundle_asks_for_it(project):
    project.write("pom.xml", pom_with())

    assert BUNDLES in run_quickstart(project, code=1)


def test_a_program_with_only_the_jar_of_its_processor_runs(project):
    project.write("pom.xml", pom_with(SDK, "<classifier>linux-x86_64</classifier>"))

    assert run_quickstart(project) == PAGE.printed


def test_one_dependency_brings_each_bundle_and_the_sdk_unpacks_that_of_its_processor(project):
    def unpacked_loaders():
        launchers = project.folder.parent.glob("fusee-java/host-*/bin/fusee")
        return {re.search(rb"ld-linux-([\w-]+)", one.read_bytes())[1] for one in launchers}

    project.write("pom.xml", pom_with(BUNDLES, "<type>pom</type>"))
    assert run_quickstart(project) == PAGE.printed
    assert unpacked_loaders() == {b"x86-64"}

    project.write("src/main/java/OnArm.java", ON_ARM)
    options = ("-Dexec.mainClass=OnArm", f"-Dmaven.repo.local={DOWNLOADS}")
    project.run("mvn", "-q", "compile", "exec:java", *options, code=1)  # It cannot run here.
    assert unpacked_loaders() == {b"x86-64", b"aarch64"}


def test_the_starter_runs_the_workflow_of_its_page(project):
    page = (ROOT / "docs/integrate/spring-boot.md").read_text()
    dependencies, settings, workflow, *_ = re.findall(r"(?s)```\w+\n(.*?)```", page)
    project.write("pom.xml", re.sub("(?s)<dependency>.*</dependency>", dependencies, POM))
    project.write("src/main/resources/application.yml", settings)
    project.write("src/main/java/shop/Payments.java", SPRING_SHOP + workflow)
    options = ("-Dexec.mainClass=shop.Payments", f"-Dmaven.repo.local={DOWNLOADS}")

    assert "payment-990" in project.run("mvn", "-q", "compile", "exec:java", *options)
    assert (project.folder / "data").is_dir()


@pytest.fixture(params=[SDK, STARTER, BUNDLES])
def artifact(request):
    """The files of an artifact, by the ends of their names."""
    folder = ROOT / "dist/maven" / GROUP / request.param / __version__
    return {path.name.partition(__version__)[2]: path for path in folder.iterdir()}


@pytest.mark.parametrize("artifact", [SDK, STARTER], indirect=True)
def test_the_jars_have_licences_sources_and_javadoc(artifact):
    def names(end):
        with zipfile.ZipFile(artifact[end]) as jar:
            return set(jar.namelist())

    assert {"META-INF/LICENSE-APACHE", "META-INF/LICENSE-MIT"} <= names(".jar")
    assert any(name.endswith(".java") for name in names("-sources.jar"))
    assert "index.html" in names("-javadoc.jar")


@pytest.mark.parametrize("kind", ["md5", "sha1"])
def test_each_file_has_its_checksum(artifact, kind):
    for end, path in artifact.items():
        if end.endswith((".pom", ".jar")):
            expected = hashlib.new(kind, path.read_bytes()).hexdigest()
            assert artifact[f"{end}.{kind}"].read_text() == expected


def test_the_pom_has_the_fields_that_maven_central_requires(artifact):
    pom = ElementTree.parse(artifact[".pom"])
    namespaces = {"": "http://maven.apache.org/POM/4.0.0"}
    fields = ["name", "description", "url", "licenses/license/url", "developers/developer/name"]
    fields += ["scm/connection", "scm/developerConnection", "scm/url"]

    assert [field for field in fields if not pom.findtext(field, namespaces=namespaces)] == []
    assert pom.findtext("version", namespaces=namespaces) == __version__
