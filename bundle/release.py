"""Completes dist/ for `make release`. See docs/contribute/releasing.md."""

from __future__ import annotations

import hashlib
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from bundle import archives, go, npm
from bundle.names import NAMES
from bundle.target import TARGETS
from bundle.tools import ROOT, BuildFailed, run
from fusee import __version__

if TYPE_CHECKING:
    from collections.abc import Iterable

DIST = ROOT / "dist"
CHECKSUMS = "SHA256SUMS"
WHEEL = f"{NAMES.wheel}-{__version__}-py3-none-any.whl"
SOURCE = f"{NAMES.wheel}-{__version__}.tar.gz"
CRATE = f"{NAMES.crate}-{__version__}.crate"
COLLECTION = f"{NAMES.galaxy}-cluster-{__version__}.tar.gz"
CHART = f"helm/{NAMES.chart}-{__version__}.tgz"
MANUAL = f"fusee-manual-{__version__}.tar.gz"
SDKS = ("typescript", "go", "java", "rust")
HELM = ROOT / ".venv-conda-helm-4.2.0/bin/helm"
PATTERNS = (
    *(WHEEL, SOURCE, CRATE, COLLECTION, CHART, MANUAL),
    *(npm.SDK_FILE, *map(npm.platform_file, TARGETS)),
    *([] if NAMES.are_placeholders else [f"npm/{npm.SDK_FILE}"]),
    *(target.archive(__version__) for target in TARGETS),
    f"maven/**/fusee/{__version__}/*",
    f"maven/**/fusee-bundle/{__version__}/*",
    f"maven/**/fusee-spring-boot-starter/{__version__}/*",
    f"go/**/{go.VERSION}.*",
)
"""The files of a release. Each tool takes the version in a name from its own manifest."""


def files_of_release(folder: Path) -> list[Path]:
    """Return the files that match `PATTERNS`. Raises `BuildFailed` if a pattern has none."""
    found = {pattern: list(folder.glob(pattern)) for pattern in PATTERNS}
    if missing := [pattern for pattern, paths in found.items() if not paths]:
        advice = f"give each package the version {__version__}, and run `make release`"
        raise BuildFailed(f"{folder} lacks {', '.join(missing)}; {advice}")
    return sorted(path for paths in found.values() for path in paths)


def write_checksums(folder: Path, files: Iterable[Path]) -> None:
    """Write the file that `sha256sum --check` reads in that folder."""
    lines = (
        f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.relative_to(folder)}\n"
        for path in files
    )
    (folder / CHECKSUMS).write_text("".join(lines))


def build() -> list[Path]:
    """Build the packages that `make bundle` does not, and return all files of the release."""
    # In the checkout, hatchling would follow the links in node_modules, and pack what they name.
    with tempfile.TemporaryDirectory() as tree:
        run("git", "checkout-index", "--all", f"--prefix={tree}/", cwd=ROOT)
        run(sys.executable, "-m", "hatchling", "build", "-t", "sdist", "-d", DIST, cwd=Path(tree))
        go.pack(go.read_modules(Path(tree)), go.VERSION, DIST / "go")
    # The wheel comes from the source package, so its checks show that the latter is complete too.
    pip_wheel = (sys.executable, "-m", "pip", "wheel", "--no-deps", "--no-build-isolation")
    run(*pip_wheel, "--no-cache-dir", "--wheel-dir", DIST, DIST / SOURCE)
    galaxy = ROOT / ".venv-ansible/bin/ansible-galaxy"
    run(galaxy, "collection", "build", "--force", "--output-path", DIST, ROOT / "ansible")
    run(HELM, "package", "--destination", DIST / "helm", ROOT / "cluster/deploy/helm/fusee")
    if not NAMES.are_placeholders:  # Anyone could publish the placeholder of the platform package.
        npm.pack_for_registry(DIST / npm.SDK_FILE, DIST / "npm")
    manual = archives.read_folder(ROOT / "build/site")
    for sdk in SDKS:
        reference = archives.read_folder(ROOT / "build/api" / sdk)
        manual |= {f"api/{sdk}/{name}": file for name, file in reference.items()}
    archives.write(DIST / MANUAL, "fusee-manual", manual)
    files = files_of_release(DIST)
    write_checksums(DIST, files)
    return files


if __name__ == "__main__":
    try:
        print(f"dist/{CHECKSUMS} lists the {len(build())} files of Fusee {__version__}")
    except BuildFailed as error:
        sys.exit(f"cannot build the release: {error}")
