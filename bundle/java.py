"""`python -m bundle.java` packs the Java SDK, its starter and the bundles into dist/maven."""

from __future__ import annotations

import hashlib
import io
import re
import sys
import zipfile
from typing import TYPE_CHECKING

from bundle import archives
from bundle.names import NAMES
from bundle.target import OS, TARGETS, X64, Target
from bundle.tools import ROOT, BuildFailed, run
from fusee import __version__

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

SDK, STARTER, BUNDLES = "fusee", "fusee-spring-boot-starter", "fusee-bundle"
_PROJECTS = {SDK: ROOT / "java", STARTER: ROOT / "java" / "spring-boot-starter"}
_POM = """\
{head}
  <packaging>pom</packaging>
  <dependencies>
{dependencies}  </dependencies>
</project>
"""
_DEPENDENCY = """\
    <dependency>
      <groupId>{group}</groupId>
      <artifactId>{artifact}</artifactId>
      <version>{version}</version>
      <classifier>{classifier}</classifier>
    </dependency>
"""


def classifier(target: Target) -> str:
    """Return the name of the target's jar, which java/src/main/java/fusee/Bundle.java looks for."""
    return f"{OS}-{target.machine}"


def build_artifacts() -> dict[str, dict[str, bytes]]:
    """Return the POM and the jars of each artifact, by the ends of their names."""
    # The examples' POM has both as modules, so the starter needs no installed SDK.
    modules = ("--file", ROOT / "examples", "--projects", f":{SDK},:{STARTER}")
    goals = ("package", "source:jar-no-fork", "javadoc:jar")
    run("mvn", "--batch-mode", "--quiet", *modules, "-Dmaven.test.skip", *goals)
    return {name: _read_artifact(name, project) for name, project in _PROJECTS.items()}


def _read_artifact(name: str, project: Path) -> dict[str, bytes]:
    ends = (".jar", "-sources.jar", "-javadoc.jar")
    jars = {end: (project / "target" / f"{name}-{__version__}{end}").read_bytes() for end in ends}
    return {".pom": (project / "pom.xml").read_bytes(), **jars}


def bundles_pom(sdk_pom: str) -> str:
    """Return a POM that depends on the jar of each target, and has the SDK's other metadata.

    A profile would choose by the processor of the machine that builds the application. With all
    jars on the class path, the SDK chooses by that of the machine that runs it.
    """
    head = "".join(sdk_pom.partition("</scm>")[:2])
    description = "The host of the Java SDK with its own Python, for each processor."
    fields = {"artifactId": BUNDLES, "name": "Fusee bundle", "description": description}
    for field, text in fields.items():
        head = re.sub(f"(?<=<{field}>)[^<]*", text, head, count=1)
    sdk = {"group": NAMES.maven, "artifact": SDK, "version": __version__}
    dependencies = "".join(_DEPENDENCY.format(**sdk, classifier=classifier(one)) for one in TARGETS)
    return _POM.format(head=head, dependencies=dependencies)


def platform_jar(target: Target, dist: Path) -> bytes:
    """Return a jar with the bundle as one zip file, which Java can stream from a nested jar."""
    if not (archive := dist / target.archive(__version__)).exists():
        raise BuildFailed(f"{archive} is missing; run `make bundle`")
    files = {name: file.data for name, file in archives.read(archive).items()}
    inner = _zip(files, zipfile.ZIP_DEFLATED)
    resource = f"META-INF/fusee/{classifier(target)}"
    # Jars on one module path need different names, and applications already require fusee.host.
    module = "fusee.host" if target == X64 else f"fusee.host.{target.machine}"
    manifest = f"Manifest-Version: 1.0\nAutomatic-Module-Name: {module}\n"
    members = {
        "META-INF/MANIFEST.MF": manifest.encode(),
        f"{resource}.zip": inner,
        f"{resource}.hash": hashlib.sha256(inner).hexdigest()[:16].encode(),
    }
    return _zip(members, zipfile.ZIP_STORED)


def _zip(files: Mapping[str, bytes], method: int) -> bytes:
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        for name, data in sorted(files.items()):
            archive.writestr(zipfile.ZipInfo(name), data, method)  # It has a fixed time.
    return output.getvalue()


def pack(dist: Path, repository: Path) -> Path:
    """Write all files with the checksums that Maven Central requires. Returns their folder."""
    hosts = {f"-{classifier(target)}.jar": platform_jar(target, dist) for target in TARGETS}
    artifacts = build_artifacts()
    artifacts[SDK] |= hosts
    artifacts[BUNDLES] = {".pom": bundles_pom(artifacts[SDK][".pom"].decode()).encode()}
    group = repository.joinpath(*NAMES.maven.split("."))
    for artifact, files in artifacts.items():
        folder = group / artifact / __version__
        folder.mkdir(parents=True, exist_ok=True)
        for end, data in files.items():
            name = f"{artifact}-{__version__}{end}"
            (folder / name).write_bytes(data)
            for kind in ("md5", "sha1"):
                checksum = hashlib.new(kind, data, usedforsecurity=False).hexdigest()
                (folder / f"{name}.{kind}").write_text(checksum)
    return group


if __name__ == "__main__":
    try:
        print(pack(ROOT / "dist", ROOT / "dist" / "maven").relative_to(ROOT))
    except BuildFailed as error:
        sys.exit(f"cannot pack the Java SDK: {error}")
