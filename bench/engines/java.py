"""Compare the Java SDK with Fusee in Python, and with the Java SDKs of Restate and Temporal.

It needs JDK 25 and Maven 3.10. The first run installs the other engines. The exit
code is 1 if a bound is missed. bench/METHOD.md has the method.
"""

from __future__ import annotations

import os
import shutil
import sys
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

from bench.engines.catalog import JAVA_CONTENDERS
from bench.engines.command import main
from bench.engines.sdk import Language, measure, run_build
from bench.harness.deployment import ROOT

SDK = ROOT / "java"
RIVALS = SDK / "bench" / "rivals"
SOURCES = (SDK / "bench" / "src", RIVALS, SDK / "src" / "main" / "java", SDK / "src" / "generated")
COPY_JARS = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"


def command(driver: str, cache: Path) -> list[str]:
    """Return the command of a driver's program."""
    output = cache / "java" / driver
    return ["java", "-cp", f"{output}{os.pathsep}{output}/*", f"bench.{driver.title()}Program"]


def compile_program(driver: str, cache: Path, *more: Path) -> None:
    """Put a program's jars and classes into the cache. Fusee's SDK is compiled from its source."""
    output = cache / "java" / driver
    shutil.rmtree(output, ignore_errors=True)
    project, profiles = (SDK, []) if driver == "fusee" else (RIVALS, [f"-P{driver}"])
    run_build(
        project, "mvn", "-B", "-q", *profiles, COPY_JARS, "-DincludeScope=runtime",
        "-Dmdep.prependGroupId", f"-DoutputDirectory={output}",
    )  # fmt: skip
    (program,) = SDK.glob(f"bench/*/bench/{driver.title()}Program.java")
    run_build(
        project, "javac", "-proc:none", "-cp", f"{output}/*",
        "-sourcepath", os.pathsep.join(map(str, SOURCES)), "-d", str(output), str(program),
        *map(str, more),
    )  # fmt: skip


def build(drivers: list[str], cache: Path) -> dict[str, str]:
    """Compile the programs into the cache, and return the versions of Java and the other SDKs."""
    compile_program("fusee", cache)
    versions = {"java": run_build(SDK, "java", "--version").splitlines()[0]}
    for profile in ElementTree.parse(RIVALS / "pom.xml").iterfind(".//{*}profile"):
        if (driver := profile.findtext("{*}id", "")) in drivers:
            compile_program(driver, cache)
            coordinates = profile.iterfind(".//{*}dependency/*")
            versions[f"{driver}_sdk"] = ":".join(part.text or "" for part in coordinates)
    return versions


JAVA = Language(
    "Java",
    "Java",
    JAVA_CONTENDERS,
    build,
    command,
    memory_options=["-XX:+AlwaysPreTouch"],
)

if __name__ == "__main__":
    sys.exit(main("bench.engines.java", __doc__, JAVA.choices, partial(measure, JAVA)))
