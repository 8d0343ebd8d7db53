"""`python -m bundle.java` packs the Java SDK and the bundle into dist/maven, a Maven repository."""

from __future__ import annotations

import hashlib
import io
import sys
import zipfile
from typing import TYPE_CHECKING

from bundle import archives, target
from bundle.tools import ROOT, BuildFailed, run
from fusee import __version__

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

CLASSIFIER = "-".join(target.MACHINE).lower()
_NAME = f"fusee-{__version__}"


def build_sdk() -> dict[str, bytes]:
    """Return the SDK's POM and jars, by the ends of their names."""
    pom = ROOT / "java" / "pom.xml"
    goals = ("package", "source:jar-no-fork", "javadoc:jar")
    run("mvn", "--batch-mode", "--quiet", "--file", pom, "-Dmaven.test.skip", *goals)
    ends = (".jar", "-sources.jar", "-javadoc.jar")
    jars = {end: (pom.parent / "target" / f"{_NAME}{end}").read_bytes() for end in ends}
    return {".pom": pom.read_bytes(), **jars}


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
    """Write all files of this version with the checksums that Maven reads. Returns their folder."""
    files = {f"-{CLASSIFIER}.jar": platform_jar(bundle), **build_sdk()}
    folder = repository / "invalid" / "fusee" / "fusee" / __version__
    folder.mkdir(parents=True, exist_ok=True)
    for end, data in files.items():
        (folder / f"{_NAME}{end}").write_bytes(data)
        checksum = hashlib.sha1(data, usedforsecurity=False).hexdigest()
        (folder / f"{_NAME}{end}.sha1").write_text(checksum)
    return folder


if __name__ == "__main__":
    try:
        print(pack(ROOT / "dist" / "fusee", ROOT / "dist" / "maven").relative_to(ROOT))
    except BuildFailed as error:
        sys.exit(f"cannot pack the Java SDK: {error}")
