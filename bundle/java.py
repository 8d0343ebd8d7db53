"""`python -m bundle.java` packs the Java SDK, its starter and the bundle into dist/maven."""

from __future__ import annotations

import hashlib
import io
import sys
import zipfile
from typing import TYPE_CHECKING

from bundle import archives, target
from bundle.names import NAMES
from bundle.tools import ROOT, BuildFailed, run
from fusee import __version__

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

CLASSIFIER = "-".join(target.MACHINE).lower()
SDK, STARTER = "fusee", "fusee-spring-boot-starter"
_PROJECTS = {SDK: ROOT / "java", STARTER: ROOT / "java" / "spring-boot-starter"}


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


def platform_jar(bundle: Path) -> bytes:
    """Return a jar with the bundle as one zip file, which Java can stream from a nested jar."""
    if not (bundle / "bin" / "fusee").exists():
        raise BuildFailed(f"{bundle} has no bundle; run `make bundle`")
    files = {name: file.data for name, file in archives.read_folder(bundle).items()}
    inner = _zip(files, zipfile.ZIP_DEFLATED)
    resource = f"META-INF/fusee/{CLASSIFIER}"
    members = {
        "META-INF/MANIFEST.MF": b"Manifest-Version: 1.0\nAutomatic-Module-Name: fusee.host\n",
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


def pack(bundle: Path, repository: Path) -> Path:
    """Write all files with the checksums that Maven Central requires. Returns their folder."""
    host = platform_jar(bundle)
    artifacts = build_artifacts()
    artifacts[SDK][f"-{CLASSIFIER}.jar"] = host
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
        print(pack(ROOT / "dist" / "fusee", ROOT / "dist" / "maven").relative_to(ROOT))
    except BuildFailed as error:
        sys.exit(f"cannot pack the Java SDK: {error}")
