"""The files and requirements from which a release is built, and the ID that they give it."""

from __future__ import annotations

import hashlib
import re
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .errors import Refused

_FUSEE_BY_URL = re.compile(r"\s*fusee\s*(\[[^\]]*\])?\s*@", re.IGNORECASE)
_NAME = re.compile(r"\w[\w.-]*(?=$|[\s\[@<>=!~(])")
_EXACT_VERSION = re.compile(r"==[^*]+$")
_COMMIT_OR_VERSION_TAG = re.compile(r"@([0-9a-f]{7,}|v?\d+(\.\d\w*)*)$")


@dataclass(frozen=True)
class Sources:
    """Wheels on the controller, and lines of a pip requirements file."""

    wheels: tuple[Path, ...]
    requirements: tuple[str, ...]

    @property
    def release(self) -> str:
        """A digest of the contents, so the same sources always name the same release."""
        digest = hashlib.sha256("\n".join(self.requirements).encode())
        for wheel in self.wheels:
            digest.update(wheel.name.encode() + hashlib.sha256(wheel.read_bytes()).digest())
        return digest.hexdigest()[:12]

    def unpinned(self, ignored: Sequence[str]) -> list[str]:
        """Name the requirements whose target can move. URLs are left out, for their passwords."""
        of_wheels = {wheel.name.partition("-")[0].lower() for wheel in self.wheels}
        names = []
        for line in self.requirements:
            text = re.split(r"[#;]", line)[0].strip()
            name = _NAME.match(text)
            if "git+" in text:
                if not _COMMIT_OR_VERSION_TAG.search(text):
                    names.append(name[0] if name else "a git URL")
            elif name and line not in ignored and "@" not in text:
                has_wheel = re.sub(r"[.-]", "_", name[0].lower()) in of_wheels
                if not has_wheel and not _EXACT_VERSION.search(text):
                    names.append(name[0])
        return names

    def pack(self, path: Path) -> None:
        """Write the wheels to one tar file, which is quicker to copy than many files."""
        with tarfile.open(path, "w", dereference=True) as archive:
            for wheel in self.wheels:
                archive.add(wheel, wheel.name)


def find_sources(wheel_dir: str, requirements: Sequence[str], requirements_file: str) -> Sources:
    """Collect the sources. Refuses those that would let pip look for Fusee in an index."""
    wheels = tuple(sorted(Path(wheel_dir).glob("*.whl"))) if wheel_dir else ()
    lines = list(requirements)
    if requirements_file:
        try:
            lines += Path(requirements_file).read_text(encoding="utf-8-sig").splitlines()
        except (OSError, UnicodeDecodeError) as error:
            raise Refused(f"Cannot read fusee_requirements_file: {error}") from None
    projects = [wheel.name.partition("-")[0].lower() for wheel in wheels]
    for project in projects:
        if projects.count(project) > 1:
            raise Refused(f"{wheel_dir} has several wheels of {project}. Remove all but one.")
    if "fusee" not in projects and not any(_FUSEE_BY_URL.match(line) for line in lines):
        raise Refused(
            f"There is no wheel of Fusee in fusee_wheel_dir ({wheel_dir}). Fusee is not published"
            " on PyPI, so pip must not look for it there. Run `make wheels WHEELS=DIRECTORY` in"
            " Fusee's repository, or add 'fusee[server] @ git+URL@COMMIT' to fusee_requirements."
        )
    return Sources(wheels, tuple(lines))
