"""japicmp finds no change that breaks the source or the classes of a released Java program."""

import os
import shutil
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.compat.api import tool, unlisted
from tests.compat.trees import copy_present, output_of, plant
from tests.support.release import (
    PREVIOUS_RELEASE,
    unpack_release,
)

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]
SOURCES = ("java/src/main", "java/src/generated", "java/spring-boot-starter/src/main")
QUICK_JVM = "-XX:TieredStopAtLevel=1"
LISTED = {
    r"^METHOD_REMOVED: .*com\.fasterxml\.jackson\.core\.type\.TypeReference": "`TypeReference` and",
    r"^CONSTRUCTOR_REMOVED: fusee\.report\.(RunInfo with 52|RunSummary with 15) ": (
        "the constructors of `RunInfo` and `RunSummary`"
    ),
}


@pytest.fixture(scope="module")
def libraries(tmp_path_factory):
    """Return the class path of the libraries that the SDK and its starter are compiled against."""
    tree = copy_present(tmp_path_factory.mktemp("libraries"), "java/*pom.xml")
    starter = tree / "java/spring-boot-starter/pom.xml"
    ElementTree.register_namespace("", "http://maven.apache.org/POM/4.0.0")
    project = ElementTree.parse(starter)
    dependencies = project.find("{*}dependencies")
    dependencies.remove(dependencies.find("*[{*}version='${project.version}']"))  # The SDK itself.
    project.write(starter)
    goal = "dependency:build-classpath", "-DincludeScope=test", "-Dmdep.outputFile=path"
    paths = []
    for folder in (tree / "java", starter.parent):
        output_of(folder, "mvn", "--batch-mode", "--quiet", *goal, MAVEN_OPTS=QUICK_JVM)
        paths.append((folder / "path").read_text())
    return os.pathsep.join(paths)


def build(tree, libraries):
    """Compile the SDK and its starter into one archive, and return its path."""
    sources = [path for folder in SOURCES for path in (tree / folder).rglob("*.java")]
    options = f"-J{QUICK_JVM}", "-proc:none", "-d", "classes", "-cp", libraries
    output_of(tree, "javac", *options, *sources)
    return shutil.make_archive(tree / "sdk", "zip", tree / "classes")


def differences(old, new, libraries):
    report = Path(new).with_name("report.xml")
    japicmp = "java", QUICK_JVM, "-cp", Path(tool("JAPICMP")).with_name("*"), "japicmp.JApiCmp"
    sides = "--old", old, "--new", new, "--old-classpath", libraries, "--new-classpath", libraries
    output_of(report.parent, *japicmp, *sides, "--only-incompatible", "--xml-file", report)
    found = set()
    for owner in ElementTree.parse(report).iterfind("classes/class"):
        for part in owner.iter():
            for change in part.iterfind("compatibilityChanges/compatibilityChange"):
                if "false" in (change.get("binaryCompatible"), change.get("sourceCompatible")):
                    found.add(f"{change.get('type')}: {name_of(owner, part)}")
    return found


def name_of(owner, part):
    name = owner.get("fullyQualifiedName")
    if part is owner:
        return name
    if part.tag == "constructor":
        return f"{name} with {len(part.findall('parameters/parameter'))} parameters"
    types = ", ".join(one.get("type") for one in part.iterfind("parameters/parameter"))
    return f"{name}.{part.get('name', part.tag)}" + f"({types})" * (part.tag == "method")


@pytest.fixture(scope="module")
def released(tmp_path_factory, libraries):
    return build(
        unpack_release(tmp_path_factory.mktemp("release"), PREVIOUS_RELEASE, "java"), libraries
    )


def test_the_api_of_the_release_is_intact(released, libraries, tmp_path):
    new = build(copy_present(tmp_path, *SOURCES), libraries)

    found = differences(released, new, libraries)

    assert unlisted(found, LISTED) == []


def test_a_planted_break_is_found_against_the_release(released, libraries, tmp_path):
    tree = copy_present(tmp_path, *SOURCES)
    record = tree / "java/src/generated/fusee/report/RunTree.java"
    plant(record, "public record RunTree(", "public record RunTree(long added,")
    new = build(tree, libraries)

    found = differences(released, new, libraries)

    assert any(one.startswith("CONSTRUCTOR_REMOVED: fusee.report.RunTree ") for one in found)
